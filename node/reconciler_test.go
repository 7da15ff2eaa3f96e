package node

import (
	"log/slog"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/config"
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

func TestShardConfig(t *testing.T) {
	got := shardConfig(&config.Topic{CleanupDelete: true, RetentionBytes: -1, SegmentBytes: 5, FlushMessages: 1})
	if got.RetentionAge != 1 || got.RetentionBytes != -1 || got.FileDeleteDelay != -1 || got.FlushInterval != 1 {
		t.Errorf("zero settings give %+v", got)
	}
	got = shardConfig(&config.Topic{RetentionAge: time.Hour, RetentionBytes: 7})
	if got.RetentionAge >= 0 || got.RetentionBytes != -1 {
		t.Errorf("without delete in cleanup.policy: %+v", got)
	}
}
