package model

import "errors"

// These errors describe invalid stored bytes. Returned errors wrap one of them and may add the offending value.
var (
	// ErrShort means that the input ends before the frame, block or record does. At the tail of the newest segment it indicates
	// a torn write.
	ErrShort = errors.New("bytes end too early")
	// ErrNotAppend means that the input is not an append header, but zeros, preallocated space or other data.
	ErrNotAppend = errors.New("no append header")
	// ErrChecksum means that the bytes differ from those that were written.
	ErrChecksum = errors.New("checksum does not match")
	// ErrForeign means that a valid append header belongs to another shard.
	ErrForeign = errors.New("append of another shard")
	// ErrVersion means that a newer version of this program wrote the append.
	ErrVersion = errors.New("unknown format version")
	// ErrKind means that this version does not know the kind of append.
	ErrKind = errors.New("unknown kind of append")
	// ErrFlags means that unknown flags or reserved bytes are set.
	ErrFlags = errors.New("unknown flags")
	// ErrBodyCodec means that the body is compressed with a codec that this version does not know.
	ErrBodyCodec = errors.New("unknown body codec")
	// ErrMalformed means that the checksum is valid, but lengths, counts or offsets contradict each other.
	ErrMalformed = errors.New("malformed")
	// ErrOrder means that an append is valid, but its offset or leader epoch does not follow those of the previous append.
	ErrOrder = errors.New("append does not follow the one before")
)
