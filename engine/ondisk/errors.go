package ondisk

import "errors"

// Errors for stored data. Package engine exports the same values.
var (
	ErrStorage = errors.New("storage error")
	ErrCorrupt = errors.New("stored bytes are damaged")
)
