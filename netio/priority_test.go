package netio

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"
)

func TestWhatShowsASendersBytes(t *testing.T) {
	f := func(r senderHistory, missing, unread int, sinceParked time.Duration, want bool) {
		t.Helper()
		if got := r.earnsPriority(missing, unread, sinceParked); got != want {
			t.Errorf("history %d with %d of %d bytes, %v after parking: %t", r, unread, missing, sinceParked, got)
		}
	}
	f(historyNone, 900_000, 120_000, 0, false)
	f(historyNone, 90_000, 90_000, 0, true)
	f(historyPrompt, 900_000, 0, time.Hour, true)
	f(historyParked, 900_000, 60_000, 20*time.Millisecond, true)
	f(historyParked, 900_000, 5000, 20*time.Millisecond, false)
	f(historyParked, 900_000, 60_000, 6*time.Second, false)
	f(historyParked, 60_000, 60_000, 6*time.Second, true)
	f(historyResumed, 900_000, 60_000, 20*time.Millisecond, false)
}

// A new slow sender arrives for each one that is admitted, so the queue never gets shorter.
func TestTurnsDoNotDependOnTheSizeOfTheCrowd(t *testing.T) {
	for _, crowd := range []int{10, 9000} {
		b := newBudget(1<<20, 1<<16, 1, new(Metrics))
		b.shedsSlow, b.permitBytes = true, 1
		arrive := func(q *waitQueue, count int) (last *Conn) {
			for range count {
				last = &Conn{wait: waitNode{need: 1000}}
				b.push(last, q)
			}
			return last
		}
		oldest := arrive(&b.begun, 1)
		arrive(&b.begun, crowd)
		prioritized := arrive(&b.priority, 1)
		arrive(&b.begun, crowd)
		var order []*Conn
		for range 4 {
			order = append(order, b.next())
			b.remove(b.next())
			b.grants++
			arrive(&b.begun, 1)
		}
		if s, o := slices.Index(order, prioritized), slices.Index(order, oldest); s != 0 || o != 2 {
			t.Errorf("among %d, the prioritized frame has turn %d and the oldest turn %d", 2*crowd, s, o)
		}
		arrive(&b.priority, crowd)
		newest := arrive(&b.begun, 1)
		if b.grants++; b.next() != newest {
			t.Errorf("%d prioritized frames leave no turn to the others", crowd)
		}
	}
}

func TestRoundOfALoopDoesNotGrowWithTheCrowd(t *testing.T) {
	b, l := newBudget(64<<20, 1<<20, 1, new(Metrics)), &Loop{woken: true}
	b.shedsSlow, b.permitBytes, b.overdraft = true, 1, 64<<10
	for range 9000 {
		b.queue(&Conn{loop: l}, 1<<20, true)
	}
	first := len(l.posted)
	b.grantRuns()
	if first != postedPerLoop || len(l.posted) != first+1 {
		t.Errorf("%d frames were admitted at once, and %d more after one had its turn", first, len(l.posted)-first)
	}
}

// The test itself holds the budget, and no timeout expires.
func TestSenderThatHasShownItsBytesPassesTheCrowd(t *testing.T) {
	for name, size := range map[string]int{"by its last frame": 1_000_000, "in the kernel": 30_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const crowd, held = 200, 1 << 30
			s := start(t, Options{Loops: 1, FrameBytesMax: 1 << 20, InflightBytesMax: 8 << 20, SmallFrameBytes: 1 << 10,
				StallTimeout: time.Hour, SlowTimeout: time.Hour, ShedSlowFrames: true, Handler: &handler{onFrame: tellHistory}})
			b, sender, frame := s.budget, dial(t, s), appendFrame(nil, make([]byte, size))
			for prompt := false; size > resumedBytesMin && !prompt; { // On a busy host, a frame can be slow by accident.
				send(t, sender, frame)
				prompt = string(receive(t, sender)) == fmt.Sprint(historyPrompt)
			}
			b.add(held)
			var slow []*net.TCPConn
			gather := func() {
				for range crowd / 2 {
					slow = append(slow, dial(t, s))
					send(t, slow[len(slow)-1], frame[:20_000])
				}
			}
			waiting := func(n int64) func() bool { return func() bool { return s.metrics.ConnectionsWaiting.Load() == n } }
			gather()
			eventually(t, "half of the crowd waits", waiting(crowd/2))
			sent := make(chan error)
			go func() {
				_, err := sender.Write(frame)
				sent <- err
			}()
			eventually(t, "the sender waits", waiting(crowd/2+1))
			gather()
			eventually(t, "the crowd waits", waiting(crowd+1))
			eventually(t, "the sender is next", func() bool {
				b.mu.Lock()
				defer b.mu.Unlock()
				return b.next() != nil && b.next().RemoteAddress() == sender.LocalAddr().String()
			})
			for _, c := range slow {
				must(t, c.SetLinger(0))
				c.Close()
			}
			eventually(t, "the crowd has left", waiting(1))
			b.release(held)
			must(t, <-sent)
			receive(t, sender)
			balanced(t, s)
			noSlowFrames(t, s)
		})
	}
}

func tellHistory(x *Exchange) { x.Reply(reply(x, fmt.Append(nil, x.Conn.history))) }
