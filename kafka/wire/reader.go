package wire

import (
	"encoding/binary"
	"math"
)

const (
	// The limits of Apache Kafka 4.4 on one array and on the tagged fields of one struct.
	arrayElementsMax = 1_000_000
	structTagsMax    = 10_000
	// requestTagsMax bounds the time that an event loop spends on the tagged fields of a request. Clients send one or two.
	requestTagsMax = 10 * structTagsMax
)

// Reader parses a frame in place; the slices that it returns point into the frame. After the first fault it returns zero
// values, so one check at the end is enough. A Reader can be copied to save its position.
type Reader struct {
	b        []byte
	tagsLeft int
	flexible bool
	fault    Fault
}

// NewReader returns a reader of b. flexible selects compact lengths and tagged fields.
func NewReader(b []byte, flexible bool) Reader {
	return Reader{b: b, flexible: flexible, tagsLeft: requestTagsMax}
}

// LiftTagLimit removes the limit on the total of tagged fields, for requests that leave the event loop if they are large.
func (r *Reader) LiftTagLimit() { r.tagsLeft = math.MaxInt }

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.b }

// Bad reports whether there was a fault.
func (r *Reader) Bad() bool { return r.fault != 0 }

// Err returns the first Fault, or nil.
func (r *Reader) Err() error {
	if r.Bad() {
		return r.fault
	}
	return nil
}

// Fail records a fault, unless there was one already, and stops the reader.
func (r *Reader) Fail(f Fault) {
	if r.fault == 0 {
		r.fault = f
	}
	r.b = nil
}

// Take reads a field of n bytes.
func (r *Reader) Take(n int) []byte { return r.take(n, ErrTruncated) }

func (r *Reader) take(n int, short Fault) []byte {
	if uint(n) > uint(len(r.b)) {
		r.Fail(short)
		return nil
	}
	out := r.b[:n:n]
	r.b = r.b[n:]
	return out
}

// Int8 reads an INT8.
func (r *Reader) Int8() int8 {
	if len(r.b) < 1 {
		r.Fail(ErrTruncated)
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return int8(v)
}

// Int16 reads an INT16.
func (r *Reader) Int16() int16 {
	if len(r.b) < 2 {
		r.Fail(ErrTruncated)
		return 0
	}
	v := binary.BigEndian.Uint16(r.b)
	r.b = r.b[2:]
	return int16(v)
}

// Int32 reads an INT32.
func (r *Reader) Int32() int32 {
	if len(r.b) < 4 {
		r.Fail(ErrTruncated)
		return 0
	}
	v := binary.BigEndian.Uint32(r.b)
	r.b = r.b[4:]
	return int32(v)
}

// Int64 reads an INT64.
func (r *Reader) Int64() int64 {
	if len(r.b) < 8 {
		r.Fail(ErrTruncated)
		return 0
	}
	v := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return int64(v)
}

// uvarint reads an unsigned varint of 32 bits, in at most five bytes.
func (r *Reader) uvarint() uint32 {
	if len(r.b) > 0 && r.b[0] < 0x80 {
		v := r.b[0]
		r.b = r.b[1:]
		return uint32(v)
	}
	v, n := binary.Uvarint(r.b[:min(len(r.b), 5)])
	if n <= 0 || v > math.MaxUint32 {
		r.Fail(ErrTruncated)
		return 0
	}
	r.b = r.b[n:]
	return uint32(v)
}

// length reads a length prefix. Any negative length means null, as in Kafka.
func (r *Reader) length(short bool) int {
	switch {
	case r.flexible:
		n := r.uvarint()
		if n > math.MaxInt32 {
			r.Fail(ErrLength)
			return -1
		}
		return int(n) - 1
	case short:
		return int(r.Int16())
	}
	return int(r.Int32())
}

// NullableString reads a string; ok is false for null.
func (r *Reader) NullableString() (s []byte, ok bool) {
	n := r.length(true)
	if n < 0 {
		return nil, false
	}
	return r.take(n, ErrLength), true
}

// NullableBytes reads bytes; ok is false for null.
func (r *Reader) NullableBytes() (b []byte, ok bool) {
	n := r.length(false)
	if n < 0 {
		return nil, false
	}
	return r.take(n, ErrLength), true
}

// NullableArray reads the length of an array whose elements take at least elementBytes each; ok is false for null. A
// length that the rest of the frame cannot hold is a fault.
func (r *Reader) NullableArray(elementBytes int) (n int, ok bool) {
	n = r.length(false)
	switch {
	case n > arrayElementsMax:
		r.Fail(ErrElements)
	case n*elementBytes > len(r.b):
		r.Fail(ErrLength)
	case n >= 0:
		return n, true
	}
	return 0, false
}

// Array is NullableArray with null taken as empty.
func (r *Reader) Array(elementBytes int) int {
	n, _ := r.NullableArray(elementBytes)
	return n
}

// TagCount reads how many tagged fields end a struct: 0 if the version has none.
func (r *Reader) TagCount() int {
	if !r.flexible {
		return 0
	}
	n := int(r.uvarint())
	r.tagsLeft -= n
	if n > structTagsMax || r.tagsLeft < 0 {
		r.Fail(ErrTags)
		return 0
	}
	return n
}

// Tag reads one tagged field. A caller that knows the tag reads the value and passes it to EndTag.
func (r *Reader) Tag() (tag uint32, value Reader) {
	tag = r.uvarint()
	b := r.take(int(r.uvarint()), ErrLength)
	return tag, Reader{b: b, tagsLeft: r.tagsLeft, flexible: true}
}

// EndTag checks that the value of a tagged field was well-formed and was read to its end.
func (r *Reader) EndTag(value *Reader) {
	r.tagsLeft = value.tagsLeft
	if value.Bad() {
		r.Fail(value.fault)
	} else if len(value.b) > 0 {
		r.Fail(ErrTagSize)
	}
}

// SkipTags passes over the tagged fields that end a struct.
func (r *Reader) SkipTags() {
	for n := r.TagCount(); n > 0 && !r.Bad(); n-- {
		r.Tag()
	}
}
