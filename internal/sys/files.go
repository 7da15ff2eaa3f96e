package sys

import (
	"errors"
	"io"
)

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriteCloser
	Sync() error
}

// ReplaceFile writes a file atomically and durably, by way of path.new.
func ReplaceFile(path string, content []byte) error {
	f, err := create(path + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := rename(path+".new", path); err != nil {
		return err
	}
	return syncParent(path)
}
