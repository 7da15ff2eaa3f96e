package ondisk

import (
	"errors"
	"fmt"
)

// Errors for stored data. Package engine exports the same values.
var (
	ErrStorage   = errors.New("storage error")
	ErrCorrupt   = errors.New("stored bytes are damaged")
	ErrNeedsLoad = errors.New("not in memory")
)

// ErrSync is the ErrStorage of a failed fsync or writeback, after which the page cache may hold what the disk lacks.
var ErrSync = fmt.Errorf("%w", ErrStorage)

// ErrUnreadable is the ErrStorage of a segment that cannot be opened or read.
var ErrUnreadable = fmt.Errorf("%w", ErrStorage)
