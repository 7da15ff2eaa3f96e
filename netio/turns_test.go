package netio

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"millrace/internal/hotpath"
	"millrace/perf"
)

const testRound = 16 << 10

func startInRounds(t *testing.T, h *handler) *Server {
	thresholds := hotpath.Defaults()
	thresholds.RoundBytes = testRound
	return start(t, Options{Loops: 1, Handler: h, Thresholds: thresholds})
}

// flood keeps a connection full of frames until the test ends.
func flood(t *testing.T, c net.Conn, frame []byte) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for frames := bytes.Repeat(appendFrame(nil, frame), 16); ; {
			if _, err := c.Write(frames); err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() { c.Close(); <-ended })
}

// The light client's frame is sent from the loop, so that the bytes before its delivery do not depend on the scheduler.
func TestLightConnectionPassesAFlood(t *testing.T) {
	const floods, probes = 30, 20
	var light net.Conn
	var flooded, sentAt int
	waits := make(chan int, probes)
	var ready atomic.Bool
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		defer x.Drop()
		if len(x.Frame) == 1 {
			waits <- flooded - sentAt
			sentAt = 0
			return
		}
		flooded++
		time.Sleep(100 * time.Microsecond) // The senders stay ahead.
		if ready.Load() && sentAt == 0 && flooded%(3*floods) == 0 && len(waits) < probes {
			sentAt = flooded
			_, _ = light.Write(appendFrame(nil, []byte{1}))
		}
	}})
	light = dial(t, s)
	for range floods {
		flood(t, dial(t, s), make([]byte, testRound))
	}
	ready.Store(true)

	eventually(t, "all probes", func() bool { return len(waits) == probes })
	var all []int
	for range probes {
		all = append(all, <-waits)
	}
	ready.Store(false)
	if slices.Sort(all); all[probes/2] > floods/3 {
		t.Errorf("a light frame waited for %v frames of %d floods", all, floods)
	}
}

// Each small sender has one frame on its way. The loop sends the next, so that they fill every round whatever the scheduler does.
func TestLargeFramePassesManySmallSenders(t *testing.T) {
	const senders, largeRounds = 200, 8
	const framesPerRound = testRound / frameCost
	var small []net.Conn
	var frames atomic.Int64
	var flooding atomic.Bool
	arrivedAt := make(chan int64, 1)
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		defer x.Drop()
		if len(x.Frame) > 1 {
			flooding.Store(false)
			arrivedAt <- frames.Load()
		} else if flooding.Load() {
			frames.Add(1)
			_, _ = small[x.Frame[0]].Write(appendFrame(nil, x.Frame))
		}
	}})
	large := dial(t, s)
	for range senders {
		small = append(small, dial(t, s))
	}
	flooding.Store(true)
	for i, c := range small {
		send(t, c, appendFrame(nil, []byte{byte(i)}))
	}
	eventually(t, "the flood", func() bool { return frames.Load() > 20*senders })

	send(t, large, appendFrame(nil, make([]byte, largeRounds*testRound)))
	sentAt := frames.Load()
	// With equal bytes for all, it would wait for senders * largeRounds rounds.
	if rounds := (<-arrivedAt - sentAt) / framesPerRound; rounds > senders*largeRounds/4 {
		t.Errorf("a frame of %d rounds took %d beside %d small senders", largeRounds, rounds, senders)
	}
}

func TestWaitForATurnIsNotTheSendersTime(t *testing.T) {
	const pause = 200 * time.Millisecond
	took := make(chan time.Duration, 1)
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		took <- x.Received.Sub(x.Began)
		x.Drop()
	}})
	c := dial(t, s)
	eventually(t, "the connection", func() bool { return s.metrics.ConnectionsOpen.Load() == 1 })

	// Tasks run between two rounds. This one holds up the loop while the rest of the frame waits for its turn.
	var paused atomic.Bool
	var watch taskFunc
	watch = func(l *Loop) {
		if l.input.waiting.Len() > 0 && s.metrics.BytesIn.Load() > 0 {
			time.Sleep(pause)
			paused.Store(true)
		} else if s.metrics.FramesIn.Load() == 0 && !l.draining {
			l.Post(watch)
		}
	}
	s.loops[0].Post(watch)
	began := time.Now()
	send(t, c, appendFrame(nil, make([]byte, 64*testRound)))
	if sending := <-took; !paused.Load() || sending > time.Since(began)-pause {
		t.Errorf("the sender is charged %v of %v; whether the loop paused for %v: %v", sending, time.Since(began), pause, paused.Load())
	}
}

// slowBuilder takes a number of turns, or goes on until the loop halts.
type slowBuilder struct {
	x     *Exchange
	turns int
	ended *atomic.Int64
}

func (b *slowBuilder) Build(bytes int) (built int, more bool) {
	b.turns--
	if b.turns != 0 && !b.x.Conn.loop.stopping {
		return bytes, true
	}
	b.ended.Add(1)
	b.x.Reply(reply(b.x, []byte("built")))
	return bytes, false
}

func TestRepliesAreBuiltBetweenOthersAndToTheirEnd(t *testing.T) {
	var begun, ended atomic.Int64
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		begun.Add(1)
		x.BuildInTurns(&slowBuilder{x: x, turns: int(x.Frame[0]), ended: &ended})
	}})
	endless, short := dial(t, s), dial(t, s)
	send(t, endless, appendFrame(nil, []byte{0}))
	eventually(t, "the endless reply is begun", func() bool { return begun.Load() == 1 })
	send(t, short, appendFrame(nil, []byte{50}))
	if got := string(receive(t, short)); got != "built" {
		t.Errorf("got the reply %q", got)
	}

	must(t, endless.SetLinger(0))
	must(t, endless.Close())
	must(t, s.Stop(context.Background()))
	if ended.Load() != 2 {
		t.Errorf("%d of 2 builders have ended with the server", ended.Load())
	}
	balanced(t, s)
}

func TestStepsPrecedeTheNextRequestAndEndWithTheServer(t *testing.T) {
	var begun, ended atomic.Int64
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		if begun.Add(1) != ended.Load()+1 {
			t.Error("a request was read between the steps of another")
		}
		steps := int(x.Frame[0])
		var step taskFunc
		step = func(l *Loop) {
			x.Conn.ChargeInput(testRound)
			if steps--; steps != 0 && !l.stopping {
				x.Conn.ContinueInTurn(step)
				return
			}
			ended.Add(1)
			x.Reply(reply(x, []byte("done")))
		}
		x.Conn.ContinueInTurn(step)
	}})
	c := dial(t, s)
	send(t, c, slices.Concat(appendFrame(nil, []byte{20}), appendFrame(nil, []byte{3}), appendFrame(nil, []byte{0})))
	receive(t, c)
	receive(t, c)
	eventually(t, "the endless request is begun", func() bool { return begun.Load() == 3 })

	expired, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Stop(expired)
	if ended.Load() != 3 {
		t.Errorf("%d of 3 requests have ended with the server", ended.Load())
	}
	balanced(t, s)
}

// The loop owes so many rounds that nobody gets a turn.
func TestPeerThatHangsUpNeedsNoTurn(t *testing.T) {
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		x.Conn.ChargeInput(testRound << 40)
		echo(x)
	}})
	idle, waiting := dial(t, s), dial(t, s)
	send(t, waiting, appendFrame(nil, make([]byte, 10)))
	receive(t, waiting)
	send(t, waiting, []byte{0})
	must(t, idle.CloseWrite())
	must(t, waiting.CloseWrite())
	closedByPeer(t, idle)
	closedByPeer(t, waiting)

	left := make(chan int)
	s.loops[0].Post(taskFunc(func(l *Loop) { left <- l.input.left }))
	if <-left > 0 {
		t.Error("the debt was forgiven")
	}
}

// The pushes go on until the large reply has arrived.
func TestSmallRepliesLeaveLargeOnesTheirTurns(t *testing.T) {
	const large = 64 * testRound
	var arrived atomic.Bool
	s := startInRounds(t, &handler{onFrame: func(x *Exchange) {
		if x.Frame[0] == 1 {
			x.Reply(reply(x, make([]byte, large)))
			return
		}
		c := x.Conn
		x.Drop()
		var push taskFunc
		push = func(l *Loop) {
			for range 100 {
				b := l.server.options.Pool.Get(testRound / 8)
				b.B = b.B[:testRound/8]
				c.Push(b)
				l.pumpDirty()
			}
			if !arrived.Load() && !l.draining {
				time.Sleep(time.Millisecond) // The peer keeps up, so that these stay small.
				l.Post(push)
			}
		}
		c.loop.Post(push)
	}})
	pushed, c := dial(t, s), dial(t, s)
	send(t, pushed, appendFrame(nil, []byte{0}))
	go func() { _, _ = io.Copy(io.Discard, pushed) }()
	eventually(t, "pushes", func() bool { return s.metrics.BytesOut.Load() > large })

	send(t, c, appendFrame(nil, []byte{1}))
	if got := len(receive(t, c)); got != large {
		t.Errorf("got %d bytes of %d", got, large)
	}
	arrived.Store(true)
}

func TestTurnWithinAFrameHasARoundsBytesHoweverLateItBegins(t *testing.T) {
	f := func(began, taken, missing int, want bool) {
		t.Helper()
		l := &Loop{input: newWaitlist(testRound)}
		c := &Conn{loop: l, asm: assembler{body: &perf.Buffer{}, size: missing}}
		l.input.serving = c
		l.input.began = began
		l.input.left = began - taken
		if got := c.mayRead(); got != want {
			t.Errorf("a turn that began with %d bytes left, has taken %d and lacks %d: goes on %v", began, taken, missing, got)
		}
	}

	f(1, testRound/2, 10*testRound, true)
	f(1, testRound, 10*testRound, false)
	f(testRound, testRound, 10*testRound, false)
	f(testRound, testRound, testRound, true)
}
