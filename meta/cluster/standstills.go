package cluster

import (
	"encoding/binary"
	"time"

	"millrace/engine/model"
)

// Standstills is how long replicas have been unable to follow their leaders. Only self-healing uses it, so that a new controller does
// not begin the delay again. As a command it replaces what the image has, and needs LevelStandstills.
type Standstills struct {
	// Clock is the time that controllers have measured, each with its own monotonic clock. It stands still between two of them.
	Clock time.Duration
	// List is nil in a command that only advances the clock.
	List []Standstill
}

// Standstill holds the replicas of one broker that have failed at the same time. One without IDs says that the broker has lost replicas
// to a full or failed disk, and is to get its share back.
type Standstill struct {
	Broker Session       // its latest run
	Starts int32         // how often it has started during the standstill
	Since  time.Duration // a reading of Standstills.Clock
	IDs    []model.ShardID
}

// AppendCommand implements Command.
func (c Standstills) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindStandstills, commandVersion)
	if c.List == nil {
		return binary.AppendVarint(dst, int64(c.Clock))
	}
	return appendStandstills(dst, c)
}

func parseStandstills(r *reader) Standstills {
	c := Standstills{Clock: time.Duration(r.Varint())}
	if len(r.Rest()) > 0 {
		c.List = append([]Standstill{}, r.standstillList()...)
	}
	return c
}

func (c Standstills) apply(t *transaction) []byte {
	t.next.Standstills.Clock = c.Clock
	if c.List != nil {
		t.next.Standstills.List = c.List
	}
	return appendOutcomes(nil, []Outcome{{}})
}

func appendStandstills(dst []byte, standstills Standstills) []byte {
	dst = binary.AppendVarint(dst, int64(standstills.Clock))
	return appendList(dst, standstills.List, func(dst []byte, s Standstill) []byte {
		dst = appendSession(dst, s.Broker)
		dst = binary.AppendVarint(dst, int64(s.Starts))
		dst = binary.AppendVarint(dst, int64(s.Since))
		return appendList(dst, s.IDs, appendShard)
	})
}

func (r *reader) standstills() Standstills {
	return Standstills{
		Clock: time.Duration(r.Varint()),
		List:  r.standstillList(),
	}
}

func (r *reader) standstillList() []Standstill {
	const standstillBytesMin = 5
	return readList(r, standstillBytesMin, func() Standstill {
		return Standstill{
			Broker: r.session(),
			Starts: r.Int32(),
			Since:  time.Duration(r.Varint()),
			IDs:    readList(r, shardBytesMin, r.shard),
		}
	})
}
