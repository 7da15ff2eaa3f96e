package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"millrace/engine/ondisk"
)

// fileContent returns the encoded contents of the shard file.
func (sh *Shard) fileContent() []byte {
	sh.mu.Lock()
	content := ondisk.ShardFile{
		Version: 1, TopicID: sh.id.Topic.String(), Topic: sh.topicName, Partition: sh.id.Partition,
		Identity: sh.identity, LogStart: sh.logStart.Load(),
	}
	sh.mu.Unlock()
	b, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		panic(err)
	}
	return append(b, '\n')
}

// makeShardFile writes the shard file into a new directory.
func (sh *Shard) makeShardFile() error {
	path := filepath.Join(sh.dir, ondisk.ShardFileName)
	f, err := sh.store.fs.Create(path)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil {
		_, err = f.WriteAt(sh.fileContent(), 0)
		if closeErr := f.Close(); err == nil {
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
	// While the file keeps its lower log start, the next start finds the same segments missing.
	if !sh.fileStale.Load() || sh.doubtedStart > 0 && sh.doubtedStart == sh.logStart.Load() && !sh.Leads() {
		return
	}
	if err := sh.writeShardFile(false); err != nil {
		sh.store.log.Warn("shard file cannot be written", "shard", sh.id.String(), "err", err)
	}
}

// writeShardFile replaces the shard file, with an fsync if durable is set. Otherwise it replaces only a stale file, since a
// power cut can leave the new one empty.
func (sh *Shard) writeShardFile(durable bool) error {
	sh.fileWriting.Lock()
	defer sh.fileWriting.Unlock()
	if stale := sh.fileStale.Swap(false); !stale && !durable {
		return nil
	}
	path := filepath.Join(sh.dir, ondisk.ShardFileName)
	if err := ondisk.ReplaceFile(sh.store.fs, path, sh.fileContent(), durable); err != nil {
		if durable { // The next checkpoint tries again.
			sh.fileStale.Store(true)
		}
		if at := (*fs.PathError)(nil); errors.As(err, &at) && at.Op == "sync" && at.Path == sh.dir {
			return sh.store.fail(err) // directory entries of new segments may be lost, and no later fsync would report that
		}
		return fmt.Errorf("write %s: %w: %w", path, ErrStorage, err)
	}
	return nil
}
