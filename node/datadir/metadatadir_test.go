package datadir

import (
	"log/slog"
	"os"
	"testing"

	"millrace/meta/config"
)

func TestStateDirectoryTakesNoShareOfTheEngine(t *testing.T) {
	f := func(logDirs, state string, wantShares int64) {
		t.Helper()
		settings, err := config.ParseBroker(config.Settings{"log.dirs": {Value: logDirs}, "metadata.log.dir": {Value: state}})
		if err != nil {
			t.Fatal(err)
		}
		var d Set
		defer d.Release()
		if err := d.Find(t.Context(), WithMetadataDir(settings), slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}

		o := d.EngineOptions(settings)
		shares := settings.Upkeep.CleanMemoryBytes / o.Upkeep.CleanMemoryBytes
		if d.StateDir() != state+"/meta" || shares != wantShares || o.HasSiblings != (wantShares > 1) {
			t.Errorf("state in %s, %d shares of compaction's memory, siblings: %v", d.StateDir(), shares, o.HasSiblings)
		}
	}
	f(t.TempDir(), t.TempDir(), 1)
	f(t.TempDir()+","+t.TempDir(), t.TempDir(), 2)
	listed := t.TempDir()
	f(t.TempDir()+","+listed, listed, 2)

	withShard := t.TempDir()
	if err := os.MkdirAll(withShard+"/shard/shard.json", 0o755); err != nil {
		t.Fatal(err)
	}
	f(t.TempDir(), withShard, 2)
}

func TestTemporaryPlaces(t *testing.T) {
	f := func(data, state place, want bool) {
		t.Helper()
		if got := data.outlasts(state); got != want {
			t.Errorf("%v outlasts %v: %v", data, state, got)
		}
	}
	f(place{path: "/data"}, place{path: "/tmp/kraft"}, true)
	f(place{path: "/data"}, place{path: "/tmpl"}, false)
	f(place{path: "/tmp/logs"}, place{path: "/tmp/kraft"}, false)
	f(place{path: "/tmp/logs"}, place{path: "/tmp/kraft", volatile: true}, true)
	f(place{path: "/data", volatile: true}, place{path: "/state", volatile: true}, false)
}
