package replication

import (
	"encoding/binary"
	"fmt"
	"time"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/node/replica"
)

// A follower's frame is a pullHeader and pulls. A leader's frame is its clock reading and answers, each followed by its
// records or, for a tiered log that may start over, its producers. Frames without items keep a link alive.

// lane is a class of links from a follower to a leader. Cold reads and throttling on one lane do not delay the others.
type lane uint8

const (
	liveLane lane = iota
	bulkLane      // for followers that catch up outside the ISR, or are more than Thresholds.BulkBytes behind
	throttledLane
	lanes
)

type pullHeader struct {
	lane        lane
	brokerEpoch int64
	version     uint64        // the version of the follower's image
	echo        time.Duration // the leader's last clock reading
	rate        int64         // this link's share of follower.replication.throttled.rate; 0: unlimited
}

type pull struct {
	id model.ShardID
	replica.Pull
	withdrawn bool // the follower has left the pull's epoch
	corrupt   bool // the last records did not verify
}

// grantOf returns the item that tells a leader the link's window. It has the form of a withdrawn pull for no topic.
func grantOf(windowBytes int) pull {
	return pull{Pull: replica.Pull{Next: int64(windowBytes)}, withdrawn: true}
}

func (p *pull) isGrant() bool { return p.withdrawn && p.id == model.ShardID{} }

// compressionOffer returns the item by which a follower accepts compressed frames for the rest of the link. It has the form of a
// withdrawn pull for partition 1 of no topic.
func compressionOffer() pull { return pull{id: model.ShardID{Partition: 1}, withdrawn: true} }

func (p *pull) isCompressionOffer() bool { return p.withdrawn && p.id == compressionOffer().id }

type answer struct {
	id model.ShardID
	replica.Answer
	lane  lane // the lane on which to send the next pull
	bytes int  // the size of the records or producers that follow
}

func (h pullHeader) append(dst []byte) []byte {
	dst = append(dst, byte(h.lane))
	dst = binary.AppendVarint(dst, h.brokerEpoch)
	dst = binary.AppendVarint(dst, int64(h.version))
	dst = binary.AppendVarint(dst, int64(h.echo))
	return binary.AppendVarint(dst, h.rate)
}

func readPullHeader(r *fields.Reader) (h pullHeader) {
	h.lane = readLane(r)
	h.brokerEpoch = r.Varint()
	h.version = uint64(r.Varint())
	h.echo = time.Duration(r.Varint())
	h.rate = r.Varint()
	return h
}

func (p *pull) append(dst []byte) []byte {
	dst = appendID(dst, p.id)
	dst = binary.AppendVarint(dst, int64(p.Number))
	dst = binary.AppendVarint(dst, int64(p.Epoch))
	dst = binary.AppendVarint(dst, p.Next)
	dst = binary.AppendVarint(dst, int64(p.LastEpoch))
	dst = binary.AppendVarint(dst, p.Cleaned)
	dst = appendMarks(dst, p.Marks)
	dst = fields.AppendBool(dst, p.withdrawn)
	return fields.AppendBool(dst, p.corrupt)
}

func readPull(r *fields.Reader) (p pull) {
	p.id = readID(r)
	p.Number = uint64(r.Varint())
	p.Epoch = r.Int32()
	p.Next = r.Varint()
	p.LastEpoch = r.Int32()
	p.Cleaned = r.Varint()
	p.Marks = readMarks(r)
	p.withdrawn = r.Bool()
	p.corrupt = r.Bool()
	return p
}

// append encodes the answer. Purged shares a field with EpochEnd, which only Diverged needs.
func (a *answer) append(dst []byte) []byte {
	shared := a.Purged
	if a.Kind == replica.Diverged {
		shared = a.EpochEnd
	}

	dst = appendID(dst, a.id)
	dst = binary.AppendVarint(dst, int64(a.Number))
	dst = appendMarks(dst, a.Marks)
	dst = binary.AppendVarint(dst, int64(a.Epoch))
	dst = binary.AppendVarint(dst, shared)
	dst = append(dst, byte(a.Kind))
	dst = append(dst, byte(a.lane))
	return binary.AppendUvarint(dst, uint64(a.bytes))
}

// readAnswer decodes an answer and the bytes that follow it, which stay in the frame.
func readAnswer(r *fields.Reader) (a answer, records []byte) {
	a.id = readID(r)
	a.Number = uint64(r.Varint())
	a.Marks = readMarks(r)
	a.Epoch = r.Int32()
	shared := r.Varint()
	a.Kind = replica.Kind(r.Byte())
	a.lane = readLane(r)
	a.bytes = r.Count(1)

	if a.Kind == replica.Diverged {
		a.EpochEnd = shared
	} else {
		a.Purged = shared
	}
	if a.Kind > replica.Restart {
		r.Fail(fmt.Errorf("answer of unknown kind %d", a.Kind))
	}
	return a, r.Take(a.bytes)
}

func appendID(dst []byte, id model.ShardID) []byte {
	dst = append(dst, id.Topic[:]...)
	return binary.AppendVarint(dst, int64(id.Partition))
}

func readID(r *fields.Reader) (id model.ShardID) {
	id.Topic = r.ID()
	id.Partition = r.Int32()
	return id
}

// appendMarks encodes all marks but Purged, which only answers carry.
func appendMarks(dst []byte, m replica.Marks) []byte {
	dst = binary.AppendVarint(dst, m.HighWatermark)
	dst = binary.AppendVarint(dst, m.LogStart)
	return binary.AppendVarint(dst, m.TombstoneBound)
}

func readMarks(r *fields.Reader) (m replica.Marks) {
	m.HighWatermark = r.Varint()
	m.LogStart = r.Varint()
	m.TombstoneBound = r.Varint()
	return m
}

func readLane(r *fields.Reader) lane {
	l := lane(r.Byte())
	if l >= lanes {
		r.Fail(fmt.Errorf("unknown lane %d", l))
	}
	return l
}
