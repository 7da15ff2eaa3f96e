package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"millrace/engine/ondisk"
)

// fileContent returns the encoded contents of the shard file, shard.json.
func (sh *Shard) fileContent() []byte {
	sh.mu.Lock()
	content := ondisk.ShardFile{
		Version:   1,
		TopicID:   sh.id.Topic.String(),
		Topic:     sh.topicName,
		Partition: sh.id.Partition,
		Identity:  sh.identity,
		LogStart:  sh.logStart.Load(),
	}
	sh.mu.Unlock()

	b, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		panic(err)
	}
	return append(b, '\n')
}

// makeShardFile writes the shard file into a new directory. It leaves an existing file as it is, and does not fsync.
func (sh *Shard) makeShardFile() error {
	path := filepath.Join(sh.dir, ondisk.ShardFileName)
	f, err := sh.store.fs.Create(path)
	if errors.Is(err, fs.ErrExist) {
		if size, err := sh.store.fs.Size(path); err != nil || size == 0 { // A Create that failed may have left it.
			sh.fileStale.Store(true)
		}
		return nil
	}

	if err == nil {
		_, err = f.WriteAt(sh.fileContent(), 0)
		closeErr := f.Close()
		if err == nil {
			err = closeErr
		}
		if err != nil { // the retry finds a torn file, which the next checkpoint replaces
			sh.fileStale.Store(true)
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w: %w", path, ErrStorage, err)
	}
	return nil
}

// refreshFileLocked replaces the shard file if it is stale. The store's catalogue lock must be held.
func (sh *Shard) refreshFileLocked() {
	if !sh.fileStale.Load() {
		return
	}
	startInDoubt := sh.doubtedStart > 0 && sh.doubtedStart == sh.logStart.Load()
	if startInDoubt && !sh.Leads() {
		// The file keeps its lower log start, so that the next recovery also notices the missing segments.
		return
	}

	if err := sh.writeShardFile(false /* durable */); err != nil {
		sh.store.log.Warn("shard file cannot be written", "shard", sh.id.String(), "err", err)
	}
}

// writeShardFile replaces the shard file, with an fsync if durable is set. Otherwise it replaces only a stale file, since a
// power cut can leave the new one empty. A failed fsync of the directory stops all writes of the store.
func (sh *Shard) writeShardFile(durable bool) error {
	sh.fileWriting.Lock()
	defer sh.fileWriting.Unlock()

	stale := sh.fileStale.Swap(false)
	if !stale && !durable {
		return nil
	}

	path := filepath.Join(sh.dir, ondisk.ShardFileName)
	if err := ondisk.ReplaceFile(sh.store.fs, path, sh.fileContent(), durable); err != nil {
		if durable { // The next checkpoint tries again.
			sh.fileStale.Store(true)
		}
		var pathErr *fs.PathError
		dirSyncFailed := errors.As(err, &pathErr) && pathErr.Op == "sync" && pathErr.Path == sh.dir
		if dirSyncFailed {
			return sh.store.fail(err) // directory entries of new segments may be lost, and no later fsync would report that
		}
		return fmt.Errorf("write %s: %w: %w", path, ErrStorage, err)
	}
	return nil
}
