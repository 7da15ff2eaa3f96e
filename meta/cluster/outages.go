package cluster

import (
	"encoding/binary"
	"time"

	"millrace/engine/model"
)

// Outages is how long replicas have been unable to follow their leaders. Only self-healing uses it, so that a new controller does
// not begin the delay again. As a command it replaces what the image has, and needs LevelOutages.
type Outages struct {
	// Clock is the time that controllers have measured, each with its own monotonic clock. It stands still between two of them.
	Clock time.Duration
	// List is nil in a command that only advances the clock.
	List []Outage
}

// Outage holds the replicas of one broker that have failed at the same time. One without IDs says that the broker has lost replicas
// to a full or failed disk, and is to get its share back. A controller of release 0.8.0 drops it.
type Outage struct {
	Broker Session       // its latest run
	Starts int32         // how often it has started during the outage
	Since  time.Duration // a reading of Outages.Clock
	IDs    []model.ShardID
}

// AppendCommand implements Command.
func (c Outages) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindOutages, commandVersion)
	if c.List == nil {
		return binary.AppendVarint(dst, int64(c.Clock))
	}
	return appendOutages(dst, c)
}

func parseOutages(r *reader) Outages {
	c := Outages{Clock: time.Duration(r.Varint())}
	if len(r.Rest()) > 0 {
		c.List = append([]Outage{}, r.outageList()...)
	}
	return c
}

func (c Outages) apply(t *transaction) []byte {
	t.next.Outages.Clock = c.Clock
	if c.List != nil {
		t.next.Outages.List = c.List
	}
	return appendOutcomes(nil, []Outcome{{}})
}

func appendOutages(dst []byte, outages Outages) []byte {
	dst = binary.AppendVarint(dst, int64(outages.Clock))
	return appendList(dst, outages.List, func(dst []byte, o Outage) []byte {
		dst = appendSession(dst, o.Broker)
		dst = binary.AppendVarint(dst, int64(o.Starts))
		dst = binary.AppendVarint(dst, int64(o.Since))
		return appendList(dst, o.IDs, appendShard)
	})
}

func (r *reader) outages() Outages {
	return Outages{
		Clock: time.Duration(r.Varint()),
		List:  r.outageList(),
	}
}

func (r *reader) outageList() []Outage {
	const outageBytesMin = 5
	return readList(r, outageBytesMin, func() Outage {
		return Outage{
			Broker: r.session(),
			Starts: r.Int32(),
			Since:  time.Duration(r.Varint()),
			IDs:    readList(r, shardBytesMin, r.shard),
		}
	})
}
