//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// alone runs body with a single broker. Waiting costs nothing here, so the tests of timeouts can use the defaults, and check that
// nothing expires early.
func alone(t *testing.T, body func(*testing.T, *bt.Node), settings ...string) {
	simulate(t, nodes(1), func(s *simulation) {
		for _, setting := range settings {
			name, value, _ := strings.Cut(setting, "=")
			s.Set(name, value)
		}
		s.Nodes[0].Host().DriftPPM = 0
		s.StartAlone()
		body(s.T, s.Nodes[0])
	})
}

func wantAbout(t *testing.T, what string, began time.Time, want time.Duration) {
	t.Helper()
	if took := time.Since(began); took < want || took > want+time.Second {
		t.Errorf("%s after %v, want %v", what, took, want)
	}
}

func TestW22W24W25LocksRunOut(t *testing.T) {
	alone(t, func(t *testing.T, n *bt.Node) {
		topic, conn := n.NewTopic(t, 1, nil), bt.Dial(t, n.Addr)
		group, _ := n.NewQueue(t, topic, "share.record.lock.duration.ms=60000", "share.delivery.count.limit=2")
		a, b := n.NewShareConsumer(t, group, topic), n.NewShareConsumer(t, group, topic)
		conn.MustProduce(topic, 0, bt.Numbered(0, 2))
		bt.Require(t, "the first delivery", a.Take(), "0-1#1")
		conn.SetGroupConfig(group, "share.record.lock.duration.ms", "15000")
		renewed := time.Now()
		bt.Require(t, "the renewal", a.Ack("1n"), "ok")
		bt.Require(t, "the next delivery", b.Take(), "1-1#2")
		wantAbout(t, "the renewed lock expired", renewed, 15*time.Second)
		bt.Require(t, "the late acknowledgement", a.Ack("1a"), fmt.Sprint("ack!", bt.ErrInvalidRecordState))
		bt.Require(t, "the timely acknowledgement", a.Ack("0a"), "ok")
		time.Sleep(16 * time.Second)
		bt.Require(t, "the group's offset after the last delivery", a.Offset(), "start 2 lag 0")
		bt.Require(t, "the locks that have timed out", n.Metric(t, "millrace_share_lock_timeouts_total"), 2)
	})
}

func TestG21InitialDelay(t *testing.T) {
	alone(t, func(t *testing.T, n *bt.Node) {
		began := time.Now()
		var waits []func() *kmsg.JoinGroupResponse
		for range 3 {
			waits = append(waits, n.NewMember(t, "g21", "t").Enter())
			time.Sleep(time.Second / 2)
		}
		for _, wait := range waits {
			r := wait()
			bt.RequireCode(t, "JoinGroup", r.ErrorCode, bt.ErrNone)
			bt.Require(t, "the generation", r.Generation, 1)
		}
		wantAbout(t, "the delay, which later members have lengthened, ended", began, 6*time.Second)
	})
}

func TestT41IdleTransactionalIDExpires(t *testing.T) {
	alone(t, func(t *testing.T, n *bt.Node) {
		c, topic := bt.Dial(t, n.Addr), n.NewTopic(t, 1, nil)
		open := c.NewTransactor(topic)
		bt.RequireCode(t, "InitProducerId of the transaction that stays open", open.Init(600_000), bt.ErrNone)
		bt.RequireCode(t, "Produce in the transaction that stays open", open.Produce(12, "a"), bt.ErrNone)
		x := c.NewTransactor(topic)
		time.Sleep(59 * time.Second)
		bt.RequireCode(t, "DescribeTransactions before the expiry", x.Describe().ErrorCode, bt.ErrNone)
		bt.Eventually(t, "the id expires", func() bool { return x.Describe().ErrorCode == bt.ErrTransactionalIDNotFound })
		bt.RequireCode(t, "Produce after the expiry", x.Produce(12, "a"), bt.ErrInvalidProducerIDMapping)
		bt.RequireCode(t, "AddPartitionsToTxn after the expiry", x.Add(), bt.ErrInvalidProducerIDMapping)
		bt.RequireCode(t, "TxnOffsetCommit after the expiry", x.Stage(5, "g", 1), bt.ErrInvalidProducerIDMapping)
		bt.RequireCode(t, "EndTxn after the expiry", x.End(5, false), bt.ErrInvalidProducerIDMapping)
		old := x.ProducerID
		bt.RequireCode(t, "InitProducerId after the expiry", x.Bump(5), bt.ErrNone)
		bt.Require(t, "whether the producer id is new", x.ProducerID != old, true)
		bt.Require(t, "the epoch of the new producer id", x.Epoch, 0)
		bt.RequireCode(t, "the commit of the open transaction", open.End(5, true), bt.ErrNone)
	}, "transactional.id.expiration.ms=60000")
}

func TestM11WaitingConnectionIsNotIdle(t *testing.T) {
	alone(t, func(t *testing.T, n *bt.Node) {
		topic := n.NewTopic(t, 1, nil)
		idle, trickle := bt.Dial(t, n.Addr), bt.Dial(t, n.Addr)
		trickle.SendFrame([]byte{0, 0, 0, 100, 0}) // never a complete request
		began := time.Now()
		bt.Dial(t, n.Addr).FetchParts(bt.FetchRequest(12, 30_000, topic, bt.FetchFrom{}))
		wantAbout(t, "the poll was answered", began, 30*time.Second)
		idle.MustClose()
		trickle.MustClose()
	}, "connections.max.idle.ms=10000")
}
