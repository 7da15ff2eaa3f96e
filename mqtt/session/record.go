package session

import (
	"encoding/binary"
	"math"

	"millrace/internal/fields"
)

const (
	// NeverExpires is the Expiry of a session that is kept forever.
	NeverExpires = math.MaxUint32
	never        = math.MaxInt64
)

// Address identifies an event loop in one run of a node.
type Address struct {
	Node  int32
	Epoch int64
	Loop  int
}

// Record is the coordinator's state for one client ID. Its field names are part of the protocol between nodes, and
// docs/contributing/format.md describes its encoding.
type Record struct {
	Number    uint64 // The token of the connection that began the session.
	Token     uint64 // The token of the connection that holds the session, or 0 while it is offline.
	Holder    Address
	Expiry    uint32 // In seconds, like WillDelay and KeepAlive.
	WillDelay uint32
	KeepAlive uint16
	Silence   uint32 // For how many seconds before LeftAt an offline session's client may already have been gone.
	Will      []byte // This package does not interpret Will or Body.
	Body      []byte // The subscriptions, positions and messages in flight.

	leftAt   int64 // Unix milliseconds
	orphaned bool  // The holder's node died, and the client has until leftAt to reconnect.
	volatile bool  // The session is not written to the log.
}

// LeftAt returns the time from which an offline session's expiry and will delay count, in Unix milliseconds. If the session's
// node died, that time may be in the future.
func (s *Record) LeftAt() int64 { return s.leftAt }

// GoneSince returns the earliest time at which the client of an offline session may have gone, in Unix milliseconds. A retained
// message that another client has published since then is newer than the session's will.
func (s *Record) GoneSince() int64 { return s.leftAt - 1000*int64(s.Silence) }

// Logged reports whether changes of the session are written to the log.
func (s *Record) Logged() bool { return !s.volatile }

func (s *Record) endsAt() int64 {
	if s.Token != 0 || s.Expiry == NeverExpires {
		return never
	}
	return s.leftAt + 1000*int64(s.Expiry)
}

// dueAt returns when the will is to be published or the session ends.
func (s *Record) dueAt() int64 {
	if s.Token == 0 && len(s.Will) > 0 {
		return min(s.endsAt(), s.leftAt+1000*int64(s.WillDelay))
	}
	return s.endsAt()
}

// Encode returns the stored form.
func (s *Record) Encode() []byte {
	loopOrSilence := int64(s.Holder.Loop)
	if s.Token == 0 { // An offline session has no holder, and releases that know no Silence ignore that field.
		loopOrSilence = int64(s.Silence)
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 64+len(s.Will)+len(s.Body)), s.Number)
	for _, n := range [...]int64{int64(s.Token), int64(s.Holder.Node), s.Holder.Epoch, loopOrSilence,
		int64(s.Expiry), int64(s.WillDelay), int64(s.KeepAlive), s.leftAt} {
		b = binary.AppendVarint(b, n)
	}
	b = fields.AppendBool(fields.AppendBool(b, s.orphaned), s.volatile)
	return append(append(binary.AppendUvarint(b, uint64(len(s.Will))), s.Will...), s.Body...)
}

// ParseRecord reads what Encode wrote. The result shares the bytes of b.
func ParseRecord(b []byte) (s Record, ok bool) {
	r := fields.New(b)
	s = Record{Number: r.Uint64(), Token: uint64(r.Varint()), Holder: Address{int32(r.Varint()), r.Varint(), int(r.Varint())},
		Expiry: uint32(r.Varint()), WillDelay: uint32(r.Varint()), KeepAlive: uint16(r.Varint()), leftAt: r.Varint(),
		orphaned: r.Bool(), volatile: r.Bool(), Will: r.Take(r.Count(1)), Body: r.Rest()}
	if s.Token == 0 {
		s.Silence, s.Holder.Loop = uint32(s.Holder.Loop), 0
	}
	return s, r.Err() == nil
}
