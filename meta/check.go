package meta

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// Check returns the damage that the directory has, an fs.ErrPermission if it may not be read, or nil. It neither locks nor changes the
// directory, and leaves o.Machines unfit for further use. While a broker writes there, it may report damage that a second call does
// not. It opens an in-memory clone. A missing directory, and any other failure to open it, count as no damage.
func Check(ctx context.Context, o Options) error {
	o.prepareOffline()
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	saved, _ := loadCopy(&o)
	_, err := openClone(ctx, o, saved, isLockFile)
	if errors.Is(err, ErrDamaged) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := invalidRecord(o.FS, o.Dir); err != nil {
		return fmt.Errorf("%w, by damage or a power failure: the next start drops it, and in a cluster gets it from the others", err)
	}
	return nil
}
