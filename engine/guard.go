package engine

import (
	"errors"
	"fmt"

	"millrace/diskio"
)

// Guarded is work that reads the bytes of a Span.
type Guarded = diskio.Guarded

// Guard runs work that reads the bytes of a Span. If the disk cannot supply the mapped bytes, or another process has truncated
// the file, it returns ErrStorage instead of crashing on SIGBUS. Other errors of work are returned unchanged.
func Guard(work Guarded) error {
	err := diskio.Guard(work)
	if errors.Is(err, diskio.ErrFault) {
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
	return err
}
