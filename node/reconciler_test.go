package node

import (
	"log/slog"
	"testing"

	"millrace/engine/model"
	"millrace/node/datadir"
)

func TestCloseWaitsForQueuedDeletions(t *testing.T) {
	r := newReconciler(&Node{ID: 1, Options: Options{Dirs: &datadir.Set{}, Logger: slog.New(slog.DiscardHandler)}})
	r.drop(model.ShardID{}, false)
	r.close()
	if len(r.dropping) != 0 {
		t.Error("close did not wait for what was queued")
	}
}
