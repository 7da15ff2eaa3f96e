package checker

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// LostMarkers checks the transactions of a log that goes back in time while their coordinator does not. Its caller takes partition 0
// of the topic back to where it was before GoOn, and keeps partition 1.
type LostMarkers struct {
	*lab.Lab
	topic     bt.Topic
	producers []*scriptedProducer
}

// sequel is how far a producer gets with its second transaction before the log goes back.
type sequel string

const (
	sequelNone      sequel = "nothing"
	sequelAdded     sequel = "adds the partition"
	sequelWritten   sequel = "writes"
	sequelElsewhere sequel = "commits elsewhere"
	sequelCommitted sequel = "commits"
)

type scriptedProducer struct {
	bt.Transactor
	kip890  bool
	commits bool // its first transaction
	then    sequel
}

func (p *scriptedProducer) value(ordinal string) string {
	return fmt.Sprintf("the %s of a producer with KIP-890=%v, commit=%v, then %s", ordinal, p.kip890, p.commits, p.then)
}

// OpenLostMarkers opens a transaction in partition 0 for each protocol, outcome and sequel.
func OpenLostMarkers(l *lab.Lab, topic bt.Topic) *LostMarkers {
	c := &LostMarkers{Lab: l, topic: topic}

	// The commits come last, so that a new coordinator may find their markers still owed.
	for _, then := range []sequel{sequelNone, sequelAdded, sequelWritten, sequelElsewhere, sequelCommitted} {
		for _, kip890 := range []bool{true, false} {
			for _, commits := range []bool{true, false} {
				x := bt.Transactor{Topic: topic, ID: bt.FreshName("txn"), MayBreak: true}
				c.producers = append(c.producers, &scriptedProducer{x, kip890, commits, then})
			}
		}
	}

	for _, p := range c.producers {
		c.send(p, "InitProducerId", func() int16 { return p.Init(600_000) })
		c.write(p, "first", 0)
	}
	return c
}

// GoOn ends the first transactions and runs their sequels.
func (c *LostMarkers) GoOn() {
	for _, p := range c.producers {
		c.end(p, p.commits)
		switch p.then {
		case sequelNone:
		case sequelAdded:
			c.add(p, 0)
		case sequelWritten:
			c.write(p, "second", 0)
		case sequelElsewhere:
			c.write(p, "second", 1)
			c.end(p, true)
		case sequelCommitted:
			c.write(p, "second", 0)
			c.end(p, true)
		}
	}
}

// Verify commits the open sequels. No aborted record may then be read, and no record be missing whose commit the coordinator
// must know.
func (c *LostMarkers) Verify() {
	for _, p := range c.producers {
		if p.then == sequelAdded {
			c.write(p, "second", 0)
		}
		if p.then == sequelAdded || p.then == sequelWritten {
			c.end(p, true)
		}
	}

	values := c.readCommitted()
	for _, p := range c.producers {
		known := p.then == sequelNone || (p.kip890 && p.then == sequelAdded)
		switch read := slices.Contains(values, p.value("first")); {
		case read && !p.commits:
			c.T.Errorf("aborted read: %s", p.value("first"))
		case !read && p.commits && known:
			c.T.Errorf("lost: %s", p.value("first"))
		}
		if p.then == sequelAdded && !slices.Contains(values, p.value("second")) {
			c.T.Errorf("lost: %s", p.value("second"))
		}
		if p.then == sequelCommitted && slices.Contains(values, p.value("second")) {
			c.T.Errorf("the log has not gone back: it has %s", p.value("second"))
		}
	}
}

// readCommitted returns the values of partition 0 once no transaction is open there.
func (c *LostMarkers) readCommitted() (values []string) {
	c.atAnyNode("all transactions end", func(conn *bt.Conn) bool {
		values = nil
		for next := int64(0); ; {
			resp, _ := conn.Try(bt.CommittedFetch(c.topic, bt.FetchFrom{Offset: next}), 10).(*kmsg.FetchResponse) // Only leaders serve v10.
			if resp == nil || len(resp.Topics) == 0 {
				return false
			}
			p := resp.Topics[0].Partitions[0]
			if p.ErrorCode != bt.ErrNone || p.HighWatermark == 0 || p.LastStableOffset < p.HighWatermark {
				return false
			}

			records, end, err := bt.Delivered(p, next)
			c.Check(err)
			for _, r := range records {
				values = append(values, string(r.Value))
			}
			if end == next {
				return end == p.HighWatermark
			}
			next = end
		}
	})
	return values
}

func (c *LostMarkers) add(p *scriptedProducer, partition int32) {
	c.send(p, "AddPartitionsToTxn", func() int16 { return p.Add(partition) })
}

func (c *LostMarkers) write(p *scriptedProducer, ordinal string, partition int32) {
	version := int16(12)
	if !p.kip890 {
		version = 9
		c.add(p, partition)
	}
	c.send(p, "Produce", func() int16 { return p.Produce(version, p.value(ordinal), partition) })
}

func (c *LostMarkers) end(p *scriptedProducer, commit bool) {
	version := int16(5)
	if !p.kip890 {
		version = 3
	}
	c.send(p, "EndTxn", func() int16 { return p.End(version, commit) })
}

func (c *LostMarkers) send(p *scriptedProducer, api string, request func() int16) {
	c.atAnyNode(p.value(api)+" succeeds", func(conn *bt.Conn) bool {
		p.Conn = conn
		return request() == bt.ErrNone
	})
}

// atAnyNode tries the nodes in turn until one succeeds.
func (c *LostMarkers) atAnyNode(what string, try func(*bt.Conn) bool) {
	c.Await(what, func() bool {
		return slices.ContainsFunc(c.Nodes, func(n *bt.Node) bool {
			if !n.Alive() {
				return false
			}
			conn, err := bt.DialTCP(n.Addr)
			if err != nil {
				return false
			}
			defer conn.Close()
			return try(&bt.Conn{NetConn: conn})
		})
	})
}
