package session_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	. "millrace/mqtt/session"
)

const faultSteps = 600

// TestSimulation lets devices publish, subscribe and reconnect while sockets break, calls time out, nodes die or are
// fenced, coordinators change and retention deletes messages. Then it heals the world and checks the outcome. The promises
// are the texts given to require.
// MILLRACE_TEST_HISTORIES is the number of histories and MILLRACE_TEST_SEED the first.
func TestSimulation(t *testing.T) {
	count := uint64(1000)
	build, _ := debug.ReadBuildInfo()
	if testing.Short() || slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		count = 100
	}
	first := fromEnvironment(t, "MILLRACE_TEST_SEED", 0)
	for i := range fromEnvironment(t, "MILLRACE_TEST_HISTORIES", count) {
		if seed := first + i; newSimulation(seed, false).run() != "" {
			s := newSimulation(seed, true)
			failure := s.run()
			t.Fatalf("\n%sseed %d violates: %s\n"+
				"repeat with: MILLRACE_TEST_SEED=%[2]d MILLRACE_TEST_HISTORIES=1 make test PKG=./mqtt/session RUN='TestSimulation$'",
				&s.trace, seed, failure)
		}
	}
}

func TestSimulationIsDeterministic(t *testing.T) {
	for seed := range uint64(5) {
		a, b := newSimulation(seed, true), newSimulation(seed, true)
		if a.run() != b.run() || a.trace.String() != b.trace.String() {
			t.Errorf("seed %d gives two histories", seed)
		}
	}
}

func fromEnvironment(t *testing.T, name string, fallback uint64) uint64 {
	if os.Getenv(name) == "" {
		return fallback
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

type simulation struct {
	*world
	rng       *rand.Rand
	devices   []*device
	attempts  map[string]*attempt     // by the connection's name, which is the payload of its will
	sent      map[string]*sentMessage // by payload
	appended  map[uint64]int          // by session, the serial of its newest message with QoS 1 or 2 in the log
	slow      string                  // a lane that is stuck for now
	elections int
	healed    bool

	endangered map[uint64]bool // The sessions, by number, that retention may have cost messages.
	abandoned  map[uint64]bool // The sessions that were ended for that.
}

type attempt struct {
	device       *device
	conn         *conn
	hasWill      bool
	disconnected bool // the broker has read its DISCONNECT
	served       bool
	wills        int // in the log
	elections    int // at the time of the last of them
}

type sentMessage struct {
	serial  int
	session uint64
	stored  int
}

type violation string

func (s *simulation) require(ok bool, promise string, args ...any) {
	if !ok {
		panic(violation(fmt.Sprintf(promise, args...)))
	}
}

func newSimulation(seed uint64, tracing bool) *simulation {
	s := &simulation{
		rng:      rand.New(rand.NewPCG(seed, 0)),
		attempts: map[string]*attempt{}, sent: map[string]*sentMessage{}, appended: map[uint64]int{},
		endangered: map[uint64]bool{}, abandoned: map[uint64]bool{},
	}
	s.world = newWorld(s.rng.IntN(4) > 0)
	s.tracing, s.onAppend, s.limits.InflightMax, s.limits.ReceiveMax = tracing, s.checkAppend, 3, 4
	s.tracingQueue, s.onCommit, s.onAbandon = tracing, s.checkCommit, s.checkAbandon
	s.queueLimits = chooseQueueLimits(s.rng)
	s.elect()
	s.chance = func(oneIn int) bool { return !s.healed && s.rng.IntN(oneIn) == 0 }
	for i := range 1 + s.rng.IntN(3) {
		s.devices = append(s.devices, newDevice(s, string(rune('a'+i))))
	}
	return s
}

func (s *simulation) run() (failure violation) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case violation:
			failure = r
		default:
			failure = violation(fmt.Sprintf("no panics: %v\n%s", r, debug.Stack()))
		}
	}()
	faults := 1 + s.rng.IntN(8) // in a hundred steps
	queueFaults := s.rng.IntN(4)
	for range faultSteps {
		switch n := s.rng.IntN(100); {
		case n < faults:
			s.fault()
		case n < faults+queueFaults:
			s.queueFault()
		case n < 25 || len(s.steps) == 0:
			s.act(s.devices[s.rng.IntN(len(s.devices))])
		case n < 28:
			s.tick(time.Duration(s.rng.IntN(1000)) * time.Millisecond)
		default:
			if i := s.rng.IntN(len(s.steps)); s.steps[i].lane != s.slow {
				s.advance(i)
			}
		}
		s.checkConnections()
	}
	s.heal()
	s.leave()
	return ""
}

func (s *simulation) act(d *device) {
	switch {
	case d.conn == nil && d.away > 0:
		d.away--
		name := fmt.Sprint("t/", s.rng.IntN(3))
		s.produce(message{name: name, payload: fmt.Sprint("#", len(s.log)), qos: byte(s.rng.IntN(3))})
		s.turn()
	case d.conn == nil:
		d.dial()
	case d.connected && s.rng.IntN(10) == 0:
		d.ping()
	case d.connected:
		d.publish()
	}
}

func (s *simulation) fault() {
	d := s.devices[s.rng.IntN(len(s.devices))]
	switch n := s.rng.IntN(10); {
	case n == 0 && s.clustered:
		s.note("the coordinator changes")
		s.elections++
		s.elect()
	case n == 1 && s.clustered:
		node := s.rng.Int32N(2)
		s.note("node %d is fenced", node)
		s.fence(node)
	case n <= 2:
		node := int32(0)
		if s.clustered {
			node = s.rng.Int32N(2)
		} else {
			s.elections++
		}
		s.note("node %d crashes", node)
		s.crash(node)
	case n == 3:
		s.slow = []string{"", "", laneInput, laneOutput, laneCalls, laneReplies, laneWrites, laneAppends, laneReads}[s.rng.IntN(9)]
	case n == 4:
		elapsed := time.Duration(s.rng.IntN(40)) * time.Second
		s.note("%v pass", elapsed)
		s.tick(elapsed)
	case n == 5 && d.connected:
		d.disconnect()
	case n <= 7 && d.conn != nil:
		d.hangUp(true)
	default:
		d.dial()
	}
}

func (s *simulation) checkConnections() {
	for i, c := range s.conns {
		if c.Phase() != Serving || c.closed {
			continue
		}
		if a := s.attempts[c.name]; !a.served {
			a.served, a.device.served = true, append(a.device.served, c)
		}
		s.require(len(c.Inflight()) <= s.attempts[c.name].device.window, "the window is kept: %s", c.name)
		for _, other := range s.conns[:i] {
			rival := other.id == c.id && other.Phase() == Serving && !other.Fenced()
			s.require(!rival, "one connection has a session: %s and %s", other.name, c.name)
		}
	}
}

func (s *simulation) checkAppend(m message) {
	if m.will {
		s.checkWill(s.attempts[m.payload])
		return
	}
	sent := s.sent[m.payload]
	sent.stored++
	s.require(sent.stored == 1 || m.qos == 1, "only QoS 1 is stored twice: %s", m.payload)
	if sent.stored == 1 && m.qos > 0 {
		s.require(sent.serial >= s.appended[sent.session], "a session's messages are stored in order: %s", m.payload)
		s.appended[sent.session] = sent.serial
	}
}

func (s *simulation) checkWill(a *attempt) {
	c, d := a.conn, a.device
	s.require(c.closed, "a connected client has no will: %s", c.name)
	s.require(!a.disconnected || c.dead || c.Fenced(), "DISCONNECT discards the will: %s", c.name)
	s.require(a.wills == 0 || a.elections < s.elections, "a coordinator publishes a will once: %s", c.name)
	// A single broker accepts a client without a will or an expiry before the log is written. A crash can then lose the write
	// that removed the last will, which is published a second time.
	unlogged := func(later *conn) bool { return !s.attempts[later.name].hasWill && d.expiry == 0 }
	repeated := a.served && a.wills > 0 && !s.clustered && unlogged(d.served[len(d.served)-1])
	s.require(!a.served || repeated || d.served[len(d.served)-1] == c, "no will follows the next CONNACK: %s", c.name)
	endedEarly := d.connect.CleanStart || s.abandoned[c.number] || !a.served && len(s.abandoned) > 0
	s.require(endedEarly || s.now-c.heard >= 1000*int64(min(d.delay, d.expiry)), "a will waits for its delay: %s", c.name)
	a.wills, a.elections = a.wills+1, s.elections
}

// rest lets all steps happen.
func (s *simulation) rest(elapsed time.Duration) {
	for s.tick(elapsed); len(s.steps) > 0; s.checkConnections() {
		s.advance(0)
	}
}

// heal ends the faults, and checks that every device gets connected and gets all that it is owed.
func (s *simulation) heal() {
	s.note("the world heals")
	s.healed, s.overloaded = true, false
	for round := 0; round == 0 || slices.ContainsFunc(s.devices, func(d *device) bool { return !d.connected }); round++ {
		s.require(round < 5, "every client gets connected")
		for _, d := range s.devices {
			if d.conn == nil {
				d.dial()
			}
		}
		s.rest(0)
	}
	for _, d := range s.devices {
		s.require(len(d.outgoing) == 0 && d.from >= 0, "every packet is answered: %s", d)
		s.require(len(d.held) == 0 && len(d.conn.Inflight()) == 0 && len(d.conn.Progress().Received) == 0, "every exchange ends: %s", d)
		s.checkDelivered(d, len(s.log))
	}
}

// leave ends all connections in one way or another, and checks the wills and what remains of the sessions.
func (s *simulation) leave() {
	var last []*attempt
	for _, d := range s.devices {
		last = append(last, s.attempts[d.conn.name])
		if s.rng.IntN(2) == 0 {
			d.disconnect()
		} else if s.rng.IntN(2) == 0 {
			d.hangUp(false)
		}
	}
	s.rest(0)
	s.crash(0)
	s.crash(1)
	for range 5 { // A session that had no room for a mailbox gets one late, and is saved later still.
		s.rest(2 * time.Hour)
	}
	for _, a := range last {
		wantsWill := a.hasWill && !a.disconnected
		s.require((a.wills == 1) == wantsWill, "a client that stays away has its will, unless it said goodbye: %s", a.conn.name)
		_, inTable := s.registry.Get(a.device.String())
		_, inLog := s.logs.Session(a.device.String())
		// An abandoned session may last after all, if the write that ended it was lost with the coordinator.
		expected := inTable == (a.device.expiry == NeverExpires) || !inTable && s.abandoned[a.conn.number]
		s.require(expected && inLog == inTable, "sessions end with their expiry, and only then: %s", a.device)
	}
	s.checkCopiesAreFreed()
}
