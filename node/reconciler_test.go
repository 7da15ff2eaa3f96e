package node

import (
	"log/slog"
	"testing"

	"millrace/engine/model"
	"millrace/node/datadir"
)

func TestCloseWaitsForQueuedDeletions(t *testing.T) {
	r := newReconciler(1, &datadir.Set{}, slog.New(slog.DiscardHandler))
	r.drop(model.ShardID{})
	r.close()
	if len(r.dropped) != 0 {
		t.Error("close did not wait for what was queued")
	}
}
