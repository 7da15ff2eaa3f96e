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

// grantOf returns the item that tells a leader the link's window. It has the form of a withdrawn pull for no topic, which releases up
// to 0.6 ignore.
func grantOf(windowBytes int) pull {
	return pull{Pull: replica.Pull{Next: int64(windowBytes)}, withdrawn: true}
}

func (p *pull) isGrant() bool { return p.withdrawn && p.id == model.ShardID{} }

type answer struct {
	id model.ShardID
	replica.Answer
	lane  lane // the lane on which to send the next pull
	bytes int
}

func appendInts(dst []byte, values ...int64) []byte {
	for _, v := range values {
		dst = binary.AppendVarint(dst, v)
	}
	return dst
}

func (h pullHeader) append(dst []byte) []byte {
	return appendInts(append(dst, byte(h.lane)), h.brokerEpoch, int64(h.version), int64(h.echo), h.rate)
}

func readPullHeader(r *fields.Reader) pullHeader {
	return pullHeader{readLane(r), r.Varint(), uint64(r.Varint()), time.Duration(r.Varint()), r.Varint()}
}

func (p *pull) append(dst []byte) []byte {
	dst = appendInts(append(dst, p.id.Topic[:]...), int64(p.id.Partition), int64(p.Number), int64(p.Epoch), p.Next,
		int64(p.LastEpoch), p.Cleaned, p.HighWatermark, p.LogStart, p.TombstoneBound)
	return fields.AppendBool(fields.AppendBool(dst, p.withdrawn), p.corrupt)
}

func readPull(r *fields.Reader) pull {
	return pull{readID(r), replica.Pull{Number: uint64(r.Varint()), Epoch: r.Int32(), Next: r.Varint(), LastEpoch: r.Int32(),
		Cleaned: r.Varint(), Marks: readMarks(r)}, r.Bool(), r.Bool()}
}

// append encodes the answer. Purged shares a field with EpochEnd, which only Diverged needs. For the other kinds, older
// releases send 0 in that field and ignore it.
func (a *answer) append(dst []byte) []byte {
	last := a.Purged
	if a.Kind == replica.Diverged {
		last = a.EpochEnd
	}
	dst = appendInts(append(dst, a.id.Topic[:]...), int64(a.id.Partition), int64(a.Number), a.HighWatermark, a.LogStart,
		a.TombstoneBound, int64(a.Epoch), last)
	return binary.AppendUvarint(append(dst, byte(a.Kind), byte(a.lane)), uint64(a.bytes))
}

func readAnswer(r *fields.Reader) (a answer, records []byte) {
	a = answer{readID(r), replica.Answer{Number: uint64(r.Varint()), Marks: readMarks(r), Epoch: r.Int32(), EpochEnd: r.Varint(),
		Kind: replica.Kind(r.Byte())}, readLane(r), r.Count(1)}
	if a.Kind != replica.Diverged {
		a.Purged, a.EpochEnd = a.EpochEnd, 0
	}
	if a.Kind > replica.Restart {
		r.Fail(fmt.Errorf("answer of unknown kind %d", a.Kind))
	}
	return a, r.Take(a.bytes)
}

func readID(r *fields.Reader) model.ShardID {
	return model.ShardID{Topic: r.ID(), Partition: r.Int32()}
}

func readMarks(r *fields.Reader) replica.Marks {
	return replica.Marks{HighWatermark: r.Varint(), LogStart: r.Varint(), TombstoneBound: r.Varint()}
}

func readLane(r *fields.Reader) lane {
	l := lane(r.Byte())
	if l >= lanes {
		r.Fail(fmt.Errorf("unknown lane %d", l))
	}
	return l
}
