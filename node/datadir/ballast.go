package datadir

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"time"

	"millrace/engine"
	"millrace/engine/ondisk"
)

// A shard can leave a directory only if that directory's index store can record the move. The floor of free space allows for
// that, but another program may take it. So each directory of a broker that has several keeps a file to give up in that case.
const (
	ballastName  = "move.ballast"
	ballastBytes = 2 << 20
	// ballastInterval is how often a move checks whether its source needs the ballast's space.
	ballastInterval = 500 * time.Millisecond
)

// layBallast writes the ballast of each directory that lacks one and has room for it.
func (d *Set) layBallast(log *slog.Logger) {
	if len(d.forRecords()) == 1 {
		return
	}
	for _, at := range d.forRecords() {
		if at.store.Failed() != nil || at.store.Stalled() != nil {
			continue
		}
		path := filepath.Join(at.path, ballastName)
		if size, err := at.fs.Size(path); err == nil && size == ballastBytes {
			continue
		}
		if spare, err := at.store.Spare(); err != nil || spare < 2*ballastBytes {
			continue
		}
		content := make([]byte, ballastBytes)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content) // It never fails. Zeros would take no space where files are compressed.
		if err := ondisk.ReplaceFile(at.fs, path, content, false); err != nil {
			log.Warn("cannot set space aside for moves out of a full directory", "path", path, "err", err)
		}
	}
}

// watchBallast removes a store's ballast if its disk runs out of space before ctx ends.
func (d *Set) watchBallast(ctx context.Context, store *engine.Store, log *slog.Logger) {
	tick := time.NewTicker(ballastInterval)
	defer tick.Stop()
	for {
		if free, err := store.Free(); err == nil && free < ballastBytes/2 {
			for _, at := range d.list {
				if at.store == store && at.fs.Remove(filepath.Join(at.path, ballastName)) == nil {
					log.Info("ballast removed, so that shards can leave a full directory", "dir", at.path)
				}
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
