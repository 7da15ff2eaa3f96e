package ondisk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/model"
)

// ShardFile is the content of shard.json. It names the shard's topic for operators and offline tools. It also keeps a second
// copy of the log start, which cannot be derived from the segments, in case the index store is lost.
type ShardFile struct {
	Version   int    `json:"version"`
	TopicID   string `json:"topic_id"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Identity  uint32 `json:"identity"`
	LogStart  int64  `json:"log_start_offset"`
}

// ErrUnwritten means that a shard file is empty or holds only zeros. A power failure can leave it so, because it is fsynced only
// when the log start moves.
var ErrUnwritten = errors.New("the file is empty, as after a power failure")

// ReplaceFile replaces a file atomically, and with fsync if durable is set.
func ReplaceFile(fsys diskio.FS, path string, b []byte, durable bool) error {
	temporary := path + ".new"
	if err := fsys.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temporary)
	if err != nil {
		return err
	}

	_, err = f.WriteAt(b, 0)
	if err == nil && durable {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}

	if err == nil {
		err = fsys.Rename(temporary, path)
	}
	if err == nil && durable {
		err = fsys.SyncDir(filepath.Dir(path))
	}
	return err
}

// ReadShardFile reads the file of a shard's directory.
func ReadShardFile(fsys diskio.FS, dir string, id model.ShardID) (content ShardFile, err error) {
	path := filepath.Join(dir, ShardFileName)
	b, err := ReadFile(fsys, path, 1<<20)
	if err != nil {
		return content, fmt.Errorf("read %s: %w", path, err)
	}

	if len(bytes.TrimLeft(b, "\x00")) == 0 {
		return content, fmt.Errorf("read %s: %w", path, ErrUnwritten)
	}
	if err := json.Unmarshal(b, &content); err != nil {
		return content, fmt.Errorf("read %s: %w: %w", path, ErrCorrupt, err)
	}
	if content.TopicID != id.Topic.String() || content.Partition != id.Partition || content.LogStart < 0 {
		return content, fmt.Errorf("read %s: %w: names topic %s partition %d", path, ErrCorrupt,
			content.TopicID, content.Partition)
	}
	return content, nil
}

// ReadFile reads a whole file of at most max bytes.
func ReadFile(fsys diskio.FS, path string, max int64) ([]byte, error) {
	f, err := fsys.OpenReadOnly(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > max {
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, size)
	}

	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && size > 0 {
		return nil, err
	}
	return b, nil
}
