package wire

import "encoding/binary"

// Header is a request header.
type Header struct {
	Key         int16
	Version     int16
	Correlation int32
	ClientID    []byte // in the frame
}

// ParseStart reads the part of the header that is the same in every version.
func (h *Header) ParseStart(r *Reader) {
	h.Key, h.Version, h.Correlation = r.Int16(), r.Int16(), r.Int32()
}

// ParseRest reads the client id, which is never compact, and the tagged fields of a flexible version.
func (h *Header) ParseRest(r *Reader, flexible bool) {
	r.flexible = false
	h.ClientID, _ = r.NullableString()
	r.flexible = flexible
	r.SkipTags()
}

// BeginReply reserves the length prefix and writes the response header.
func BeginReply(b []byte, correlation int32, flexible bool) []byte {
	b = AppendInt32(b, 0)
	b = AppendInt32(b, correlation)
	return AppendNoTags(b, flexible)
}

// EndReply fills in the length prefix of the response that starts at b[0].
func EndReply(b []byte) { binary.BigEndian.PutUint32(b, uint32(len(b)-4)) }
