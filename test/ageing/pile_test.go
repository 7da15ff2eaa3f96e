package ageing

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

const (
	// partitions is the size of the topic that the short-lived producers write to. Each leaves a state in every partition.
	partitions      = 100
	offsetsPerGroup = 10
)

// pile is how much clients leave behind.
type pile struct{ producerStates, groups, retained int }

func (p pile) divided(by int) pile {
	return pile{p.producerStates / by, p.groups / by, p.retained / by}
}

// leave makes the pile, and returns how much of it the cluster has refused. Producers retry until they are accepted.
func (c *cluster) leave(p pile) (refused pile) {
	var kinds sync.WaitGroup
	leave := func(kind string, n int, refused *int, f func(from, to int) int) {
		if n == 0 {
			return
		}
		kinds.Go(func() {
			var seconds []float64 // Equal tenths show that the cost of a request does not grow with the state.
			for i := range 10 {
				began := time.Now()
				*refused += f(i*n/10, (i+1)*n/10)
				seconds = append(seconds, time.Since(began).Seconds())
			}
			c.t.Logf("%d %s with %d refusals; each tenth took %.1f s", n, kind, *refused, seconds)
		})
	}
	leave("producer states", p.producerStates, &refused.producerStates, c.leaveProducers)
	leave("groups", p.groups, &refused.groups, c.leaveGroups)
	leave("retained messages", p.retained, &refused.retained, c.leaveRetained)
	kinds.Wait()
	return refused
}

// share divides a range of steps among clients, and adds up what they return.
func share(from, to, clients int, client func(first, end int) int) int {
	n := to - from
	var sum atomic.Int64
	var all sync.WaitGroup
	for i := range min(n, clients) {
		all.Go(func() { sum.Add(int64(client(from+i*n/min(n, clients), from+(i+1)*n/min(n, clients)))) })
	}
	all.Wait()
	return int(sum.Load())
}

func (c *cluster) leaveProducers(from, to int) (refused int) {
	return share(from/partitions, to/partitions, 16, func(first, end int) (refused int) {
		conn := bt.Dial(c.t, c.Nodes[0].Addr)
		defer conn.NetConn.Close()
		conn.ClientID = kmsg.StringPtr("short-lived")
		for range end - first {
			id, epoch := conn.ProducerID()
			records := bt.BatchOf("x").Idempotent(id, epoch, 0).Encode()
			parts := make([]bt.Part, partitions)
			for i := range parts {
				parts[i] = bt.Part{Partition: int32(i), Records: records}
			}
			for began := time.Now(); ; time.Sleep(100 * time.Millisecond) { // This is the clients' retry.backoff.ms.
				parts = c.produce(conn, parts)
				refused += len(parts)
				if len(parts) == 0 {
					break
				} else if time.Since(began) > bt.Patience {
					c.t.Fatal("a new producer stays locked out")
				}
			}
		}
		return refused
	})
}

// produce returns the parts that were refused for now.
func (c *cluster) produce(conn *bt.Conn, parts []bt.Part) (again []bt.Part) {
	for _, answer := range conn.ProduceParts(9, -1, c.wide, parts...) {
		if answer.ErrorCode == kerr.NotEnoughReplicas.Code {
			again = append(again, bt.Part{Partition: answer.Partition, Records: parts[0].Records})
		} else if answer.ErrorCode != bt.ErrNone {
			c.t.Fatalf("a short-lived producer gets error %d", answer.ErrorCode)
		}
	}
	return again
}

func groupName(i int) string { return fmt.Sprintf("console-consumer-%07d", i) }

// commit sets a group's offsets in the first partitions of the wide topic, as a consumer without membership does.
func (c *cluster) commit(conn *bt.Conn, group string, offset int64) (code int16) {
	topic := kmsg.OffsetCommitRequestTopic{Topic: c.wide.Name}
	for p := range int32(offsetsPerGroup) {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
	}
	req := &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
	return conn.Request(req, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func (c *cluster) leaveGroups(from, to int) (refused int) {
	coordinator := c.Controller(c.t, c.Nodes[0])
	return share(from, to, 200, func(first, end int) (refused int) {
		conn := bt.Dial(c.t, coordinator.Addr)
		defer conn.NetConn.Close()
		for i := first; i < end; i++ {
			if c.commit(conn, groupName(i), 0) != bt.ErrNone {
				refused++
			}
		}
		return refused
	})
}

func (c *cluster) dialMQTT(n *bt.Node) *bt.MQTT {
	client := bt.DialMQTT(c.t, checker.MQTTAddr(n), packet.V5)
	client.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, ClientID: []byte(bt.FreshName("device")), CleanStart: true}))
	client.Expect("20 0000*")
	return client
}

func retainedName(i int) string { return fmt.Sprintf("plant/device-%07d/state", i) }

func (c *cluster) leaveRetained(from, to int) (refused int) {
	const window, reasonFailed = 200, 0x80
	return share(from, to, 8, func(first, end int) (refused int) {
		client := c.dialMQTT(c.Nodes[1])
		defer client.Close()
		for ; first < end; first += window {
			var packets []byte
			count := min(window, end-first)
			for i := range count {
				m := packet.Publish{Name: []byte(retainedName(first + i)), Payload: []byte("on"), ID: uint16(i + 1), QoS: 1, Retain: true}
				packets = m.Append(packets, packet.V5)
			}
			client.Send(packets)
			for range count {
				if ack := client.Expect("40 *"); len(ack.Body) > 2 && ack.Body[2] >= reasonFailed {
					refused++
				}
			}
		}
		return refused
	})
}
