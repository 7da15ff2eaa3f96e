package diskio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ExplainPermission adds the remedy to an error that denies access to a file, as after a restore by root. It returns others unchanged.
func ExplainPermission(err error) error {
	at := (*fs.PathError)(nil)
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &at) {
		return err
	}
	return fmt.Errorf("%w; give the file to the broker's user with `chown %d:%d %s`, and let it read and write", err,
		os.Geteuid(), os.Getegid(), at.Path)
}
