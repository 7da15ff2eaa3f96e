package producecmd

import (
	"encoding/binary"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceMessageVersion is the first version of Produce whose responses have error messages.
const produceMessageVersion = 8

// produceTap reads the error messages of Produce responses from a connection, because the client discards them. The client writes
// each request in one call, and has no request of another kind in flight beside a Produce.
type produceTap struct {
	net.Conn
	complaint *complaint
	version   atomic.Int32 // of the last request if that is a Produce, else 0
	unparsed  []byte
}

// tap returns conn with a produceTap that reports to c.
func (c *complaint) tap(conn net.Conn) net.Conn { return &produceTap{Conn: conn, complaint: c} }

// Write implements net.Conn.
func (t *produceTap) Write(request []byte) (int, error) {
	r := kbin.Reader{Src: request}
	_, key, version := r.Int32(), r.Int16(), r.Int16()
	if key != kmsg.Produce.Int16() {
		version = 0
	}
	t.version.Store(int32(version))
	return t.Conn.Write(request)
}

// Read implements net.Conn.
func (t *produceTap) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	version := int16(t.version.Load())
	if version < produceMessageVersion {
		return n, err
	}
	for t.unparsed = append(t.unparsed, b[:n]...); len(t.unparsed) >= 4; {
		end := 4 + int(binary.BigEndian.Uint32(t.unparsed))
		if len(t.unparsed) < end {
			break
		}
		t.note(t.unparsed[4:end], version)
		t.unparsed = t.unparsed[end:]
	}
	return n, err
}

func (t *produceTap) note(frame []byte, version int16) {
	r, response := kbin.Reader{Src: frame}, kmsg.ProduceResponse{Version: version}
	r.Int32() // the correlation id
	if response.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if response.ReadFrom(r.Src) != nil {
		return // The client reports it.
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorMessage != nil && *p.ErrorMessage != "" {
				t.complaint.messages.Store(p.ErrorCode, *p.ErrorMessage)
			}
		}
	}
}
