package wire

import "encoding/binary"

// Session is a consumer's side of a fetch session (KIP-227) on one topic. The zero value asks for a new session.
type Session struct {
	id, epoch int32
	known     map[int32]int64 // The offsets that the broker has, by partition.
	changed   []Position
}

// Open reports whether the broker has granted the session.
func (s *Session) Open() bool { return s.id != 0 }

// AppendFetch appends a fetch request, which in an open session names only the positions that have changed. A partition that is
// missing from the positions stays in the session.
func (s *Session) AppendFetch(dst []byte, correlation int32, topic string, from []Position, l FetchLimits) []byte {
	if !s.Open() {
		s.known = map[int32]int64{}
	}

	s.changed = s.changed[:0]
	for _, p := range from {
		if offset, ok := s.known[p.Partition]; !ok || offset != p.Offset {
			s.changed = append(s.changed, p)
			s.known[p.Partition] = p.Offset
		}
	}
	return appendFetch(dst, correlation, topic, s.changed, l, s.id, s.epoch)
}

// Answered advances the session by a response that ParseFetch has accepted.
func (s *Session) Answered(frame []byte) {
	const atSessionID = 10 // after the correlation ID, the throttle time and the error code
	s.id = int32(binary.BigEndian.Uint32(frame[atSessionID:]))
	s.epoch++
	if !s.Open() {
		s.epoch = 0
	}
}
