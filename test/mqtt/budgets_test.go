package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"millrace/mqtt"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func (f *fixture) budget(figure, name string) int {
	return int(f.broker.Metric(f, fmt.Sprintf("millrace_budget_%s{budget=%q}", figure, name)))
}

// retainRange publishes retained messages to the names r/N for N in [from, to), many at a time, and returns those that were
// acknowledged. The others must be refused for lack of room.
func (f *fixture) retainRange(from, to int) map[string]bool {
	c, accepted := f.client(v5), map[string]bool{}
	for ; from < to; from += 500 {
		var raw []byte
		count := min(500, to-from)
		for i := range count {
			raw = new(retained(fmt.Sprint("r/", from+i), "x")).Append(raw, v5)
		}
		c.Send(raw)
		for i := range count {
			if p := c.Expect("40 0001*"); len(p.Body) == 2 || p.Body[2] < 0x80 {
				accepted[fmt.Sprint("r/", from+i)] = true
			} else {
				f.equal(p, "40 000197")
			}
		}
	}
	return accepted
}

// served returns the names of all retained messages that match a filter, which must also match r/end.
func (f *fixture) served(filter string) map[string]bool {
	c, names := f.client(v3).Subscribe(filter, 0), map[string]bool{}
	defer c.Close()
	f.client(v3).Publish(message("r/end", "", 1))
	for p := c.Next(); p.Retain; p = c.Next() {
		if names[string(p.Name)] {
			f.Errorf("%s is sent twice", p.Name)
		}
		names[string(p.Name)] = true
	}
	return names
}

func TestQ56RetainedMessageWithoutRoomIsRefused(t *testing.T) {
	const limit = 100_000
	f := own(t, fmt.Sprint("millrace.mqtt.retained.index.bytes.max=", limit))
	accepted := f.retainRange(0, 6000)
	if used := f.budget("bytes", "mqtt_retained"); len(accepted) < limit/40 || used < limit*3/4 || used > limit {
		t.Fatalf("%d names were accepted, in %d bytes", len(accepted), used)
	}
	f.equal(f.budget("refusals_total", "mqtt_retained"), 6000-len(accepted))
	f.logged("raise millrace.mqtt.retained.index.bytes.max")
	f.equal(f.served("r/#"), accepted)

	// Names that are known can change, and other messages keep their order around a refused one.
	live, c := f.client(v3).Subscribe("new/#", 0), f.connect(persistent(v5, "c"), newSession)
	for len(f.retainRange(10_000+len(accepted), 10_001+len(accepted))) > 0 { // The entries' sizes may have left a little room.
		accepted[fmt.Sprint("r/", 10_000+len(accepted))] = true
	}
	once := retained("r/0", "changed")
	once.QoS = 2
	c.Publish(once)
	send(send(send(c, message("new/1", "x", 1)), retained("new/2", "x")), message("new/3", "x", 1)).Expect("40*", "40 000197", "40*")
	send(f.client(v3), retained("new/4", "x")).Expect("closed")
	unconfirmed := retained("new/5", "x")
	unconfirmed.QoS = 0
	c.Publish(unconfirmed)
	live.Expect("new/1 x q0", "new/3 x q0", "new/5 x q0")
	f.logged("stored but not served")
	f.client(v3).Subscribe("r/0", 0).Expect("r/0 changed q0 retain")

	f.restart(f.broker.Kill)
	f.equal(f.served("r/#"), accepted)
	c = f.client(v5)
	for name := range accepted {
		send(c, retained(name, ""))
	}
	bt.Eventually(t, "room", func() bool { return len(f.retainRange(20_000, 20_001)) == 1 })
}

func TestQ56PublisherOnAnotherNodeIsRefused(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	cluster := bt.StartCluster(t, 3, "millrace.mqtt.listeners=127.0.0.1:0", "millrace.mqtt.retained.index.bytes.max=100000")
	accepted := map[string]bool{}
	for i, n := range cluster.Nodes {
		for name := range on(t, n.Broker).retainRange(3000*i, 3000*i+3000) {
			accepted[name] = true
		}
	}
	f := on(t, cluster.Nodes[0].Broker)
	f.equal(len(accepted) > 2500 && len(accepted) < 6000, true)
	f.equal(f.served("r/#"), accepted)
}

func TestQ57MoreRetainedMessagesThanFitAtAStart(t *testing.T) {
	f := own(t)
	all := f.retainRange(0, 3000)
	f.equal(len(all), 3000)
	f.awaitRetainedCopy("r/2999")
	f.reconfigure("millrace.mqtt.retained.index.bytes.max=20000")
	served := f.served("r/#")
	if used := f.budget("bytes", "mqtt_retained"); len(served) < 500 || !served["r/2999"] || used > 25_000 {
		t.Errorf("%d names are served, from %d bytes", len(served), used)
	}
	f.logged("stored but not served")
	f.equal(len(f.retainRange(3000, 3001)), 0)
	f.reconfigure()
	f.equal(f.served("r/#"), all)
}

func TestQ64UnservedNamesDoNotDisplaceServedOnes(t *testing.T) {
	bt.Long(t)
	const fleet, flood, limit = 1000, 4000, 60_000
	f := own(t, fmt.Sprint("millrace.mqtt.retained.index.bytes.max=", limit), "log.cleaner.backoff.ms=50")
	want := f.retainRange(0, fleet)
	var raw []byte
	for i := range flood {
		m := retained(fmt.Sprint("flood/", i), "x")
		m.QoS = 0
		raw = m.Append(raw, v5)
	}
	c := f.client(v5).Send(raw).Publish(message("r/end", "", 1))
	f.logged("stored but not served")

	// The fleet's updates and compaction leave the flood at the start of mqtt.retained.
	f.equal(f.retainRange(0, fleet), want)
	conn, copies := f.kafka("mqtt.retained")
	f.equal(conn.AlterTopic(copies.Name, bt.Change("segment.ms", 0, new("100")), bt.Change("min.cleanable.dirty.ratio", 0, new("0"))), 0)
	bt.Eventually(t, "compaction", func() bool {
		c.Publish(retained("r/0", "x"))
		return f.stored(copies.Name, fmt.Sprint("r/", fleet-1)) == "x mqtt.retain=1" && f.stored(copies.Name, "flood/3999") != ""
	})
	c.Publish(retained("flood/3999", ""))
	bt.Eventually(t, "the tombstone", func() bool { return strings.HasSuffix(f.stored(copies.Name, "flood/3999"), "null") })
	for _, stop := range []func(testing.TB){f.broker.Stop, f.broker.Kill} {
		f.restart(stop)
		f.equal(f.served("r/#"), want)
		f.equal(f.retainRange(0, fleet), want)
		f.equal(f.budget("bytes", "mqtt_retained") < limit, true)
	}

	// A larger budget serves the flood too, but for the name that was cleared.
	f.reconfigure()
	all := f.served("#")
	f.equal(len(all), fleet+flood-1)
	f.equal(all["flood/3999"], false)
}

func TestRetainedMessagesAndKeysAreServedOnceAcrossParts(t *testing.T) {
	f := own(t)
	f.broker.CreateTopic(t, "table", 1, map[string]string{"mqtt.topics": "r/+/key", "cleanup.policy": "compact"})
	_, table := f.kafka("table")
	want := f.retainRange(0, 2500)
	produceNamed(t, f.broker, table, 2500, func(i int) string {
		name := fmt.Sprintf("r/%d/key", i/2*3+i%2)
		want[name] = true
		return name
	})
	got := f.served("r/#")
	f.equal(len(got), len(want))
	f.equal(got, want)
}

// leaveSessions leaves offline sessions that subscribe to a filter, until one is refused, and returns their number.
func (f *fixture) leaveSessions(count int, filter func(i int) string) int {
	for i := range count {
		c := bt.DialMQTT(forgetful{f}, f.addr, v5).Send(bt.MQTTConnect(persistent(v5, fmt.Sprint("device", i))))
		if p := c.Expect("20*"); p.Body[1] != 0 {
			f.equal(p, "20 009700")
			c.Close()
			return i
		}
		c.Subscribe(filter(i), 1).Disconnect()
		c.Close()
	}
	return count
}

func TestQ58SessionsFillTheirBudget(t *testing.T) {
	long := func(i int) string { return fmt.Sprint(i, "/", strings.Repeat("x", 4000)) }
	f := own(t)
	f.equal(f.leaveSessions(40, long), 40)
	f.reconfigure("millrace.mqtt.sessions.bytes.max=100000")
	f.connect(persistent(v5, "new"), "20 009700", "closed")
	f.logged("raise millrace.mqtt.sessions.bytes.max")
	f.equal(f.budget("refusals_total", "mqtt_sessions"), 1)
	f.equal(f.budget("bytes", "mqtt_sessions") > 160_000, true)

	// A stored session goes on, though its messages in flight make it larger. So does a client that leaves nothing behind.
	back := f.connect(persistent(v5, "device39"), oldSession)
	f.client(v3).Publish(message(long(39), "x", 2))
	back.Expect(long(39) + " x q1")
	back.Publish(message("a", "x", 2))
	f.disconnected(back.Send(bt.MQTTSubscribe(v5, "more", 1)), "97")

	for i := range 30 {
		f.connect(packet.Connect{Version: v5, ClientID: fmt.Append(nil, "device", i), CleanStart: true}, newSession).Disconnect()
	}
	f.connect(persistent(v5, "new"), newSession)
}

func TestQ59OfflineSessionsWithoutRoomForAQueue(t *testing.T) {
	long := func(i int) string { return fmt.Sprint(i, "/", strings.Repeat("x", 2000)) }
	f := own(t)
	f.leaveSessions(20, long)
	f.client(v3).Publish(message(long(0), "first", 1))
	f.awaitCopies(1)
	f.reconfigure("millrace.mqtt.queue.index.bytes.max=65536")
	f.logged("raise millrace.mqtt.queue.index.bytes.max")
	c := f.client(v3)
	for i := range 20 {
		c.Publish(message(long(i), "second", 1))
	}
	f.equal(f.budget("bytes", "mqtt_queues") <= 65536, true)
	f.restart(f.broker.Stop)
	f.connect(persistent(v5, "device0"), oldSession, long(0)+" first q1", long(0)+" second q1")
	for i := 1; i < 20; i++ {
		f.connect(persistent(v5, fmt.Sprint("device", i)), oldSession, long(i)+" second q1")
	}
}

// forgetful is a test that does not keep its closed connections in memory until it ends.
type forgetful struct{ testing.TB }

func (forgetful) Cleanup(func()) {}

// Package filter has the same test for the retained index.
func TestBudgetsCountTheHeap(t *testing.T) {
	bt.Long(t)
	f, server := embedded(t)
	const count = 3000
	b := server.Budgets()
	sample := func() (heap, counted int64) {
		memory() // The first collection only ages the pools.
		return int64(memory().HeapAlloc), b.Sessions.Used.Load() + b.Queues.Used.Load()
	}
	measure := func(what string, n int64, pileUp func(), done func(mqtt.Metrics) bool) {
		t.Helper()
		heapBefore, countedBefore := sample()
		pileUp()
		bt.Eventually(t, what, func() bool { return done(server.Metrics()) })
		heap, counted := sample()
		heap, counted = (heap-heapBefore)/n, (counted-countedBefore)/n
		t.Logf("%s: %d bytes each, counted as %d", what, heap, counted)
		if heap < counted*2/3 || heap > counted*4/3 {
			t.Fail()
		}
	}
	c := f.client(v3)
	f.leaveSessions(1, numbered("warm/"))
	measure("shared groups", count, func() {
		for i := range count / 100 {
			worker := f.connect(persistent(v5, fmt.Sprint("worker", i)), newSession)
			for j := range 100 {
				worker.Subscribe(fmt.Sprintf("$share/g/jobs/%d-%d/#", i, j), 1)
			}
			worker.Disconnect()
		}
	}, func(m mqtt.Metrics) bool { return m.Offline.Subscriptions == count+1 })
	measure("offline sessions", count, func() {
		f.leaveSessions(count, func(i int) string { return fmt.Sprintf("site/%d/cmd/#", i) })
	}, func(m mqtt.Metrics) bool { return m.Offline.Subscriptions == 2*count+1 })
	measure("queued messages", 10*count, func() {
		for i := range count {
			f.publishRange(c, fmt.Sprintf("site/%d/cmd/open", i), 0, 10)
		}
	}, func(m mqtt.Metrics) bool { return m.Offline.Lag == 10*count })
}

func TestLiveMessagesDoNotWaitForALongLoadOfRetainedOnes(t *testing.T) {
	bt.Long(t)
	const names = 300_000
	f := own(t)
	f.equal(len(f.retainRange(0, names)), names)
	f.awaitRetainedCopy(fmt.Sprint("r/", names-1))
	for try := range 5 { // The load may have ended before the client is there.
		f.reconfigure()
		value := fmt.Sprint("new", try)
		c := f.client(v3).Subscribe("r/+", 0)
		f.client(v3).Publish(retained("r/7", value))
		overtook, live := false, false
		for others := 0; others < names-1 || !live; {
			switch p := c.Next(); {
			case string(p.Name) != "r/7":
				others++
			case string(p.Payload) == value:
				overtook, live = others == 0, true
			case live:
				t.Fatalf("%s follows the message that has replaced it", p)
			}
		}
		if overtook {
			return
		}
	}
	t.Error("the live message always waited")
}
