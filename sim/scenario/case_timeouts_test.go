//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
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
		lab.Sees(t, "the first delivery", "0-1#1", a.Take())
		conn.SetGroupConfig(group, "share.record.lock.duration.ms", "15000")
		renewed := time.Now()
		lab.Sees(t, "the renewal and the next delivery", "ok 1-1#2", a.Ack("1n"), b.Take())
		wantAbout(t, "the renewed lock expired", renewed, 15*time.Second)
		lab.Sees(t, "the late and the timely acknowledgement", "ack!121 ok", a.Ack("1a"), a.Ack("0a"))
		time.Sleep(16 * time.Second)
		lab.Sees(t, "after the last delivery", "start 2 lag 0 2", a.Offset(), n.Metric(t, "millrace_share_lock_timeouts_total"))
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
			lab.Sees(t, "the code and the generation", "0 1", r.ErrorCode, r.Generation)
		}
		wantAbout(t, "the delay, which later members have lengthened, ended", began, 6*time.Second)
	})
}

func TestT41IdleTransactionalIDExpires(t *testing.T) {
	alone(t, func(t *testing.T, n *bt.Node) {
		c, topic := bt.Dial(t, n.Addr), n.NewTopic(t, 1, nil)
		open := c.NewTransactor(topic)
		lab.Sees(t, "a transaction opens", "0 0", open.Init(600_000), open.Produce(12, "a"))
		x := c.NewTransactor(topic)
		time.Sleep(59 * time.Second)
		lab.Sees(t, "before the expiry", "0", x.Describe().ErrorCode)
		bt.Eventually(t, "the id expires", func() bool { return x.Describe().ErrorCode == bt.ErrTransactionalIDNotFound })
		lab.Sees(t, "expired", "49 49 49 49", x.Produce(12, "a"), x.Add(), x.Stage(5, "g", 1), x.End(5, false))
		old := x.ProducerID
		lab.Sees(t, "code, new id, epoch", "0 true 0", x.Bump(5), x.ProducerID != old, x.Epoch)
		lab.Sees(t, "the open one stays", "0", open.End(5, true))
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
