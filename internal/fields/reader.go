// Package fields encodes and decodes the primitive fields of replicated state: integers are varints, and strings and lists are
// prefixed with their length.
package fields

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrTruncated means that the input ends in the middle of a field.
var ErrTruncated = errors.New("bytes end too early")

// AppendText appends a string with its length.
func AppendText(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// Reader reads fields in sequence. Errors are sticky: after the first one every field reads as zero, and Err returns that
// error. Only Take and Rest return slices that alias the input.
type Reader struct {
	src []byte
	err error
}

// New returns a reader of src, which it does not modify.
func New(src []byte) Reader { return Reader{src: src} }

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.src }

// Skip discards the next n bytes.
func (r *Reader) Skip(n int) { r.Take(n) }

// Err returns the first error, if any.
func (r *Reader) Err() error { return r.err }

// End is like Err, but also fails if unread bytes remain.
func (r *Reader) End() error {
	if r.err == nil && len(r.src) > 0 {
		r.err = fmt.Errorf("%d bytes are left over", len(r.src))
	}
	return r.err
}

// Fail records err, unless there is an earlier error, and discards the rest of the input.
func (r *Reader) Fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.src = nil
}

// Take returns the next n bytes without copying them.
func (r *Reader) Take(n int) []byte {
	if n < 0 || n > len(r.src) {
		r.Fail(ErrTruncated)
		return nil
	}
	b := r.src[:n]
	r.src = r.src[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint64 reads a big-endian 64-bit integer.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// ID reads 16 bytes.
func (r *Reader) ID() (id [16]byte) {
	copy(id[:], r.Take(len(id)))
	return id
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.src)
	if n <= 0 {
		r.Fail(ErrTruncated)
		return 0
	}
	r.src = r.src[n:]
	return v
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.src)
	if n <= 0 {
		r.Fail(ErrTruncated)
		return 0
	}
	r.src = r.src[n:]
	return v
}

// Int32 reads a signed varint that must fit in 32 bits.
func (r *Reader) Int32() int32 {
	v := r.Varint()
	if int64(int32(v)) != v {
		r.Fail(fmt.Errorf("number %d does not fit 32 bits", v))
		return 0
	}
	return int32(v)
}

// Count reads the length of a list whose elements each take at least elementBytes. It fails if the remaining input is too short
// for that many, so that a corrupt length cannot cause a huge allocation.
func (r *Reader) Count(elementBytes int) int {
	n := r.Uvarint()
	if n > uint64(len(r.src)/elementBytes) {
		r.Fail(ErrTruncated)
		return 0
	}
	return int(n)
}

// Text reads a string.
func (r *Reader) Text() string { return string(r.Take(r.Count(1))) }

// AppendBool appends one byte, 1 or 0.
func AppendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Bool reads what AppendBool wrote.
func (r *Reader) Bool() bool { return r.Byte() != 0 }
