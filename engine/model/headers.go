package model

// HeaderReader walks the raw headers of a record without copying.
type HeaderReader struct {
	rest []byte
	left int64
	bad  bool
}

// Header is one header of a record. Name holds the bytes as received and may not be valid UTF-8.
type Header struct {
	Name  []byte
	Value []byte // nil means null, which differs from empty
}

// ReadHeaders returns a reader for raw headers. A nil or empty slice holds no headers.
func ReadHeaders(raw []byte) HeaderReader {
	r := HeaderReader{rest: raw}
	if len(raw) == 0 {
		return r
	}

	count, n := uvarint(raw)
	r.left = unzigzag(count)
	// Each header takes at least two bytes, so the remaining length limits the count.
	if n == 0 || r.left < 0 || r.left > int64(len(raw)-n)/2 {
		return HeaderReader{bad: true}
	}
	r.rest = raw[n:]
	return r
}

// Count returns the number of unread headers.
func (r *HeaderReader) Count() int { return int(r.left) }

// Next reads the next header into h and reports whether there was one. Check Err after it returns false.
func (r *HeaderReader) Next(h *Header) bool {
	if r.bad || r.left == 0 {
		return false
	}

	var ok bool
	h.Name, ok = r.bytes()
	if !ok || h.Name == nil {
		r.bad = true
		return false
	}

	h.Value, ok = r.bytes()
	if !ok {
		r.bad = true
		return false
	}

	r.left--
	return true
}

// Err returns ErrMalformed unless the input held exactly the announced number of headers. Call it after Next has returned
// false.
func (r *HeaderReader) Err() error {
	if r.bad || r.left != 0 || len(r.rest) != 0 {
		return ErrMalformed
	}
	return nil
}

// bytes reads a length-prefixed byte string. A length of -1 yields nil.
func (r *HeaderReader) bytes() ([]byte, bool) {
	u, n := uvarint(r.rest)
	length := unzigzag(u)
	if n == 0 || length < -1 || length > int64(len(r.rest)-n) {
		return nil, false
	}
	if length < 0 {
		r.rest = r.rest[n:]
		return nil, true
	}

	end := n + int(length)
	b := r.rest[n:end:end]
	r.rest = r.rest[end:]
	return b, true
}

// CheckHeaders returns ErrMalformed unless raw is a well-formed list of headers with no trailing bytes.
func CheckHeaders(raw []byte) error {
	r := ReadHeaders(raw)
	var h Header
	for r.Next(&h) {
	}
	return r.Err()
}
