package wire

import (
	"encoding/binary"
	"errors"
)

var errShort = errors.New("the response is truncated")

// parser reads a response. Its error is sticky, so the caller checks bad once at the end.
type parser struct {
	b   []byte
	bad bool
}

func (p *parser) take(n int) []byte {
	if n < 0 || n > len(p.b) {
		p.bad, p.b = true, nil
		return nil
	}
	b := p.b[:n]
	p.b = p.b[n:]
	return b
}

func (p *parser) i16() int16 {
	if b := p.take(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (p *parser) i32() int32 {
	if b := p.take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (p *parser) i64() int64 {
	if b := p.take(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// nullable returns the bytes after an i32 length, nil for -1.
func (p *parser) nullable() []byte {
	n := p.i32()
	if n == -1 {
		return nil
	}
	return p.take(int(n))
}

// Correlation returns the correlation ID of a response frame, given without its length prefix.
func Correlation(frame []byte) (int32, error) {
	if len(frame) < 4 {
		return 0, errShort
	}
	return int32(binary.BigEndian.Uint32(frame)), nil
}

// Ack is the produce response for one batch.
type Ack struct {
	Partition  int32
	Code       int16
	BaseOffset int64
}

// ParseProduce parses a response frame without its length prefix, and appends the result for each batch to acks.
func ParseProduce(acks []Ack, frame []byte) ([]Ack, error) {
	p := parser{b: frame}
	p.i32() // correlation
	for topics := p.i32(); topics > 0 && !p.bad; topics-- {
		p.take(int(p.i16()))
		for n := p.i32(); n > 0 && !p.bad; n-- {
			a := Ack{Partition: p.i32(), Code: p.i16(), BaseOffset: p.i64()}
			p.i64() // log append time
			p.i64() // log start offset
			acks = append(acks, a)
		}
	}
	p.i32() // throttle time
	if p.bad {
		return acks, errShort
	}
	return acks, nil
}

// ProduceThrottleMs returns the throttle time of a frame that ParseProduce has accepted.
func ProduceThrottleMs(frame []byte) int64 {
	return int64(binary.BigEndian.Uint32(frame[len(frame)-4:]))
}

// FetchThrottleMs returns the throttle time of a frame that ParseFetch has accepted.
func FetchThrottleMs(frame []byte) int64 { return int64(binary.BigEndian.Uint32(frame[4:])) }

// Fetched is one partition of a fetch response.
type Fetched struct {
	Partition     int32
	Code          int16
	HighWatermark int64
	Records       []byte // Aliases the frame.
}

// ParseFetch parses a response frame without its length prefix, and appends its partitions to parts. It also returns the
// top-level error code.
func ParseFetch(parts []Fetched, frame []byte) ([]Fetched, int16, error) {
	p := parser{b: frame}
	p.i32() // correlation
	p.i32() // throttle time
	code := p.i16()
	p.i32() // session
	for topics := p.i32(); topics > 0 && !p.bad; topics-- {
		p.take(int(p.i16()))
		for n := p.i32(); n > 0 && !p.bad; n-- {
			f := Fetched{Partition: p.i32(), Code: p.i16(), HighWatermark: p.i64()}
			p.i64() // last stable offset
			p.i64() // log start offset
			for aborted := p.i32(); aborted > 0 && !p.bad; aborted-- {
				p.take(16)
			}
			p.i32() // preferred replica
			f.Records = p.nullable()
			parts = append(parts, f)
		}
	}
	if p.bad {
		return parts, code, errShort
	}
	return parts, code, nil
}
