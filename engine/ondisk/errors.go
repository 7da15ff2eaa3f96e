package ondisk

import "errors"

// The errors of stored bytes. Package engine exports the same values.
var (
	ErrStorage = errors.New("storage error")
	ErrCorrupt = errors.New("stored bytes are damaged")
)
