package recordbatch

import (
	"errors"
	"fmt"
)

// The reasons for refusing a batch. The caller maps each to a Kafka error code.
var (
	// ErrCorrupt: CORRUPT_MESSAGE(2).
	ErrCorrupt = errors.New("corrupt batch")
	// ErrTooLarge: MESSAGE_TOO_LARGE(10).
	ErrTooLarge = errors.New("batch is too large")
	// ErrTimestamp: INVALID_TIMESTAMP(32).
	ErrTimestamp = errors.New("timestamp is out of range")
	// ErrUnsupportedCodec: UNSUPPORTED_COMPRESSION_TYPE(76).
	ErrUnsupportedCodec = errors.New("unsupported compression codec")
	// ErrInvalidRecord: INVALID_RECORD(87).
	ErrInvalidRecord = errors.New("invalid record")
	// ErrTransactional: the batch belongs to a transaction and the caller did not allow that.
	ErrTransactional = errors.New("batch is transactional")
	// ErrMemory: the memory budget has no room for decompression right now.
	ErrMemory = errors.New("not enough memory to decompress or compress the batch")
)

// BatchError describes why a batch was refused. It wraps one of the errors above.
type BatchError struct {
	Err error
	// Index is the first bad record in the batch, or -1 where the batch as a whole is bad (KIP-467).
	Index int32
	// Message says what is wrong, without the record's bytes.
	Message string
}

// Error returns the cause, the record and the message.
func (e *BatchError) Error() string {
	if e.Index < 0 {
		return fmt.Sprintf("%v: %s", e.Err, e.Message)
	}
	return fmt.Sprintf("%v: record %d: %s", e.Err, e.Index, e.Message)
}

// Unwrap returns the sentinel.
func (e *BatchError) Unwrap() error { return e.Err }

func refuse(err error, format string, args ...any) error {
	return &BatchError{Err: err, Index: -1, Message: fmt.Sprintf(format, args...)}
}
