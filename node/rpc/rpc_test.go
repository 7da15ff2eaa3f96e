package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/netio/peer"
	"millrace/node/work"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// trio is three endpoints with real links. Each sees the cluster state only when the test lets it.
type trio struct {
	machine    *cluster.Machine
	client     *cluster.Client
	controller atomic.Int32
	nodes      [3]*testNode
}

type testNode struct {
	*Endpoint
	session cluster.Session
	address string
	image   atomic.Pointer[cluster.Image]
	loop    *work.Serial
	dials   atomic.Int32
}

func (c *trio) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	return c.machine.Apply(command)
}

func newTrio(t *testing.T) *trio {
	c := &trio{machine: cluster.NewMachine()}
	c.client = cluster.NewClient(c, 1, c.machine)
	for id := range int32(len(c.nodes)) {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		peers := peer.New(peer.Options{Listener: listener})
		peers.SetIdentity(peer.Identity{ClusterID: "c", NodeID: id})
		broker := cluster.RegisterBroker{ClusterID: "c", NodeID: id}
		registered := must(c.client.RegisterMember(t.Context(), cluster.RegisterMember{RegisterBroker: broker, LevelMax: cluster.LevelMax}))
		session := cluster.Session{NodeID: id, Epoch: registered.Epoch}
		n := &testNode{session: session, address: listener.Addr().String(), loop: work.NewSerial()}
		n.Endpoint = New(Options{NodeID: id, Image: n.image.Load, Controller: c.controller.Load, Peers: peers, Timeout: time.Minute,
			Address: func(id int32) string { n.dials.Add(1); return c.nodes[id].address }})
		n.Join(registered.Epoch)
		t.Cleanup(func() { n.Close(); peers.Close(); n.loop.Close() })
		must(c.client.Operate(t.Context(), cluster.UnfenceBrokers{Brokers: []cluster.Session{n.session}}))
		c.nodes[id] = n
	}
	c.show(0, 1, 2)
	return c
}

// show brings nodes up to date.
func (c *trio) show(ids ...int) {
	for _, id := range ids {
		c.nodes[id].image.Store(c.machine.Image())
		c.nodes[id].Refresh()
	}
}

type greeting struct{ Text string }

var greet = Method[greeting, greeting]{Name: "greet"}

func (n *testNode) handle(m Method[greeting, greeting], serve func(greeting, bool, func(greeting, error))) {
	m.Handle(n.Endpoint, func(*greeting) work.Loop { return n.loop }, serve)
}

func (n *testNode) echo(m Method[greeting, greeting]) {
	n.handle(m, func(q greeting, repeated bool, reply func(greeting, error)) {
		reply(greeting{fmt.Sprint(q.Text, " at ", n.session.NodeID, " ", repeated)}, nil)
	})
}

type result struct {
	text string
	err  error
}

// call starts one attempt on the node's loop.
func (n *testNode) call(m Method[greeting, greeting], to Target, text string) chan result {
	done := make(chan result, 1)
	n.loop.Post(func() {
		m.Call(n.Endpoint, n.loop, to, greeting{text}, func(r greeting, err error) { done <- result{r.Text, err} })
	})
	return done
}

func expect(t *testing.T, got result, text string, err error) {
	t.Helper()
	if got.text != text || !errors.Is(got.err, err) {
		t.Errorf("got %q, %v; want %q, %v", got.text, got.err, text, err)
	}
}

func TestCallsAndQueriesShareOneLinkPerPeer(t *testing.T) {
	c := newTrio(t)
	const double Query[int, int] = "double"
	for _, n := range c.nodes {
		n.echo(greet)
		double.Answer(n.Endpoint, func(_ context.Context, i int) (int, error) { return 2 * i, nil })
	}
	from := c.nodes[0]
	for i := range 30 {
		to, text := int32(i%3), strings.Repeat("x", i*5000)
		want := fmt.Sprint(text, " at ", to, " false")
		expect(t, <-from.call(greet, Node(to), text), want, nil)
		if got := must(greet.Await(t.Context(), from.Endpoint, Node(to), greeting{text})); got.Text != want {
			t.Errorf("call %d from a goroutine got another answer", i)
		}
		if got := must(double.Ask(t.Context(), from.Endpoint, to, i)); got != 2*i {
			t.Errorf("twice %d is %d", i, got)
		}
	}
	if dials := from.dials.Load(); dials != 2 {
		t.Errorf("%d dials to two peers", dials)
	}
}

func TestCallsStartInOrderAndAreAnsweredInAny(t *testing.T) {
	c := newTrio(t)
	var order string
	var replies []func()
	c.nodes[1].handle(greet, func(q greeting, _ bool, reply func(greeting, error)) {
		order, replies = order+q.Text, append(replies, func() { reply(greeting{q.Text + " of " + order}, nil) })
		for i := 2; len(replies) == 3 && i >= 0; i-- {
			replies[i]()
		}
	})
	from := c.nodes[0]
	first, second, third := from.call(greet, Node(1), "a"), from.call(greet, Node(1), "b"), from.call(greet, Node(1), "c")
	expect(t, <-first, "a of abc", nil)
	expect(t, <-second, "b of abc", nil)
	expect(t, <-third, "c of abc", nil)
}

func TestRetryFollowsTheController(t *testing.T) {
	c := newTrio(t)
	c.controller.Store(cluster.NoLeader)
	from := c.nodes[0]
	expect(t, <-from.call(greet, from.Controller, "x"), "", ErrRetry)
	c.controller.Store(1)
	greet.Serve(c.nodes[1].Endpoint, func(context.Context, greeting) (greeting, error) {
		c.controller.Store(2)
		return greeting{}, fmt.Errorf("deposed: %w", ErrRetry)
	})
	c.nodes[2].echo(greet)
	got, err := greet.Await(t.Context(), from.Endpoint, from.Controller, greeting{"x"})
	expect(t, result{got.Text, err}, "x at 2 true", nil)
}

func TestFailuresLeaveTheLinkUsable(t *testing.T) {
	c := newTrio(t)
	from, refuse := c.nodes[0], Method[greeting, greeting]{Name: "refuse"}
	for _, to := range []int32{0, 1} {
		expect(t, <-from.call(greet, Node(to), "nobody serves this"), "", ErrRetry)
		refuse.Serve(c.nodes[to].Endpoint, func(context.Context, greeting) (greeting, error) { return greeting{}, errors.New("never") })
		if _, err := refuse.Await(t.Context(), from.Endpoint, Node(to), greeting{}); fmt.Sprint(err) != "never" {
			t.Errorf("a refusal of node %d arrived as %v", to, err)
		}
		c.nodes[to].echo(greet)
		expect(t, <-from.call(greet, Node(to), "x"), fmt.Sprint("x at ", to, " false"), nil)
	}
	if dials := from.dials.Load(); dials != 1 {
		t.Errorf("%d dials", dials)
	}
	// Mismatched types close the link, but do not harm the node.
	expect(t, result{err: func() error {
		_, err := (&call[int, int]{method: Method[int, int]{Name: greet.Name}, endpoint: from.Endpoint, to: Node(1)}).await(t.Context())
		return err
	}()}, "", ErrRetry)
	expect(t, <-from.call(greet, Node(1), "x"), "x at 1 false", nil)
}

func TestRetriesEnd(t *testing.T) {
	c := newTrio(t)
	from, cancelled, done := c.nodes[0], false, make(chan result)
	from.handle(greet, func(_ greeting, repeated bool, reply func(greeting, error)) {
		cancelled = repeated
		reply(greeting{}, ErrRetry)
	})
	from.loop.Post(func() {
		greet.Ask(from.Endpoint, from.loop, Node(0), greeting{}, &cancelled, func(_ greeting, err error) { done <- result{err: err} })
	})
	expect(t, <-done, "", ErrGone)

	await := func(ctx context.Context, to Target) result {
		_, err := greet.Await(ctx, from.Endpoint, to, greeting{})
		return result{err: err}
	}
	ctx, cancel := context.WithCancel(t.Context())
	c.nodes[1].handle(greet, func(greeting, bool, func(greeting, error)) { cancel() })
	expect(t, await(ctx, Node(1)), "", context.Canceled)
	expect(t, await(t.Context(), from.Leader(model.ShardID{Topic: model.TopicID{9}})), "", ErrGone)
	c.nodes[2].handle(greet, func(greeting, bool, func(greeting, error)) { from.Close() })
	expect(t, await(t.Context(), Node(2)), "", ErrGone)
}

func TestTryOfAnUnknownMethodFailsAtOnce(t *testing.T) {
	c := newTrio(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := greet.Try(ctx, c.nodes[0].Endpoint, Node(1), greeting{})
	expect(t, result{err: err}, "", ErrRetry)
}

func TestCallToAPeerThatHangsFails(t *testing.T) {
	f := func(cause error, happen func(*trio)) {
		t.Helper()
		c, arrived := newTrio(t), make(chan struct{})
		c.nodes[1].handle(greet, func(greeting, bool, func(greeting, error)) { close(arrived) })
		waiting := c.nodes[0].call(greet, Node(1), "x")
		<-arrived
		happen(c)
		got := <-waiting
		expect(t, got, "", ErrRetry)
		expect(t, got, "", cause)
	}
	f(errStanding, func(c *trio) {
		must(c.client.Operate(t.Context(), cluster.FenceBrokers{Brokers: []cluster.Session{c.nodes[1].session}}))
		c.show(0)
	})
	f(ErrRetry, func(c *trio) { c.nodes[1].Close() })
	f(errSilent, func(c *trio) {
		e := c.nodes[0]
		e.mu.Lock()
		defer e.mu.Unlock()
		e.links[1].heard = time.Now().Add(-time.Hour)
		e.links[1].watchdog.Reset(0)
	})
}

func TestSyncOrdersTheClusterStates(t *testing.T) {
	c := newTrio(t)
	from, to := c.nodes[0], c.nodes[1]
	callee, both := Method[greeting, greeting]{"callee", SyncCallee}, Method[greeting, greeting]{"both", SyncBoth}
	to.echo(greet)
	to.echo(callee)
	to.echo(both)
	change := func() { must(c.client.AllocateProducerIDs(t.Context(), cluster.AllocateProducerIDs{})) }
	change()
	c.show(0)
	expect(t, <-from.call(greet, Node(1), "x"), "x at 1 false", nil)
	expect(t, <-from.call(callee, Node(1), "x"), "", ErrRetry)
	expect(t, <-from.call(both, Node(1), "x"), "", ErrRetry)
	change()
	c.show(1)
	held := from.call(both, Node(1), "x")
	expect(t, <-from.call(callee, Node(1), "x"), "x at 1 false", nil) // its response follows the held one
	if len(held) > 0 {
		t.Error("a response arrived before the state that it rests on")
	}
	c.show(0)
	expect(t, <-held, "x at 1 false", nil)
}

func TestRequestOfAnAbandonedLinkIsDropped(t *testing.T) {
	var a arrivals
	f := func(from Sender, serial uint64, want bool) {
		t.Helper()
		served := false
		if err := a.post(LinkID{from, serial}, inline{}, func() { served = true }); served != want || served != (err == nil) {
			t.Errorf("link %d of %v: served is %v, with %v", serial, from, served, err)
		}
	}
	sender := Sender{Node: 1, Epoch: 5}
	f(sender, 1, true)
	f(sender, 3, true)
	f(sender, 1, false)
	f(sender, 3, true)
	f(Sender{Node: 2, Epoch: 4}, 1, true)
	f(Sender{Node: 1, Epoch: 6}, 1, true)
	f(sender, 4, false)
}

func TestQueriesAreAnsweredForMembersAndOthers(t *testing.T) {
	c := newTrio(t)
	const name Query[struct{}, string] = "name"
	from, to := c.nodes[0], c.nodes[1]
	name.Answer(to.Endpoint, func(context.Context, struct{}) (string, error) { return "one", nil })

	text, err := name.Ask(t.Context(), from.Endpoint, 1, struct{}{})
	expect(t, result{text, err}, "one", nil)
	text, err = name.AskAt(t.Context(), from.o.Peers, to.address, struct{}{})
	expect(t, result{text, err}, "one", nil)
	_, err = name.Ask(t.Context(), from.Endpoint, 2, struct{}{})
	if !strings.HasPrefix(fmt.Sprint(err), "ask broker 2 for name: the node is starting") {
		t.Errorf("a query without a handler got %v", err)
	}
}
