package broker

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
)

// TestStartThatWaitsForRoomCanBeEnded is a regression test: a start that removed the shards of unknown topics, and waited for
// disk space to record that, ignored cancellation.
func TestStartThatWaitsForRoomCanBeEnded(t *testing.T) {
	settings, disk, log := parse(t, "/data"), disktest.New(1), slog.New(slog.DiscardHandler)
	b, err := openSimulated(settings, disk, newPowerSink(), log)
	if err == nil {
		_, err = b.dirs.Stores()[0].EnsureShard(model.ShardID{Topic: model.TopicID{1}}, engine.ShardSpec{TopicName: "a", Record: true})
	}
	if err == nil {
		err = b.dirs.Stores()[0].SyncRecords()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	b = simulated(settings, disk, newPowerSink(), log)
	if err := b.openStores(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer b.Close(context.Background())
	disk.SetCapacity(disk.Used())
	ctx, cancel := context.WithCancel(t.Context())
	joined := make(chan error, 1)
	go func() { joined <- b.join(ctx, nil) }()
	deadline := time.After(2 * time.Minute)
	// Background deletions may free enough space for the shards.
	for b.dirs.Stores()[0].Waiting() == nil && b.meta.Waiting() == nil {
		select {
		case err := <-joined:
			t.Fatalf("not waiting: %v", err)
		case <-deadline:
			t.Fatal("not waiting")
		case <-time.After(time.Millisecond):
		}
	}
	cancel()
	select {
	case err := <-joined:
		if err == nil {
			t.Error("it went well")
		}
	case <-deadline:
		t.Error("it goes on waiting")
		disk.SetCapacity(0)
	}
}
