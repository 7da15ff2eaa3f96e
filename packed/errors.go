package packed

import "errors"

// These are the errors that callers need to distinguish. Any other error from Unpack means that the stream is invalid.
var (
	// ErrCodec means that there is no such codec.
	ErrCodec = errors.New("unknown compression codec")
	// ErrTooLarge means that a stream decompresses to more than the limit.
	ErrTooLarge = errors.New("decompressed size exceeds the limit")
	// ErrMemory means that Memory.Charge refused.
	ErrMemory = errors.New("no memory left to decompress in")
	// ErrBudget means that the next append would exceed Source.UnpackBytesMax.
	ErrBudget = errors.New("decompression budget is used up")
)
