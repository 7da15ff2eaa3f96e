package offline_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"millrace/mqtt/offline"
	"millrace/mqtt/offline/offlinetest"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// TestScenarios plays the files in testdata; -rewrite records their transcripts. A case has one command on each line:
//
//	reset [messages=N] [bytes=N] [memory=N]   starts over with empty logs and these limits
//	connect ID [clean]             a client acquires its session, which subscribes to ID/# with QoS 1 if it is new
//	read ID                        the client takes all its messages into flight, and saves its session
//	ack ID                         it acknowledges them, and saves its session
//	stall ID                       it asks for copies of them
//	leave ID                       it releases its session
//	publish NAME...                appends QoS 1 messages
//	retention                      deletes all messages
//	tick [N] [due]                 runs N ticks; with due, each asks for a checkpoint
//	flush                          the coordinator's node prepares to stop
//	failover [memory=N]            another coordinator takes over, and uncommitted writes are lost
//	hold [writes] [reads] [overload]   from now on these wait, or the log is overloaded, and the rest goes on
//	commit                         commits one held write
//	usage                          prints the bytes counted against the limit
//
// The transcript has the commits to mqtt.sessions, and the messages that clients get. "#3" is the message at offset 3, and
// "#3*" a reference to its copy. A copy counts 136 bytes, and each reference to it 64.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &scenario{t: t}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			first := d.Cmd
			for _, arg := range d.CmdArgs {
				first += " " + arg.String()
			}
			s.t, s.out = t, ""
			for line := range strings.Lines(first + "\n" + d.Input) {
				s.play(strings.Fields(line))
				s.settle()
			}
			return s.out
		})
	})
}

type scenario struct {
	t       *testing.T
	out     string
	logs    *offlinetest.Logs
	limits  offline.Limits
	table   *session.Registry
	co      *offlinetest.Coordinator
	writes  []write
	held    []string
	clients map[string]*device
	copies  map[string]int64 // The original's offset for each key of a copy.
	tokens  uint64
}

type write struct{ commit, fail func() }

type device struct {
	token uint64
	state *stored.State
}

func (s *scenario) printf(format string, args ...any) { s.out += fmt.Sprintf(format+"\n", args...) }

func (s *scenario) number(words []string, prefix string, otherwise int) int {
	for _, word := range words {
		if text, ok := strings.CutPrefix(word, prefix); ok {
			if n, err := strconv.Atoi(text); err == nil {
				return n
			}
		}
	}
	return otherwise
}

func (s *scenario) play(words []string) {
	switch args := words[1:]; words[0] {
	case "reset":
		*s = scenario{t: s.t, logs: new(offlinetest.Logs), clients: map[string]*device{}, copies: map[string]int64{}}
		s.limits = offline.Limits{MessagesMax: s.number(args, "messages=", 1000), BytesMax: int64(s.number(args, "bytes=", 1<<20))}
		s.limits.MemoryMax = int64(s.number(args, "memory=", 1<<20))
		s.elect()
	case "connect":
		s.connect(args[0], slices.Contains(args, "clean"))
	case "publish":
		for _, name := range args {
			s.logs.Messages = append(s.logs.Messages, offlinetest.Message{Name: name, QoS: 1})
		}
	case "retention":
		s.logs.Start = s.logs.End()
	case "tick":
		for range s.number(args, "", 1) {
			s.co.Office.Tick(0, slices.Contains(args, "due"))
			s.settle()
		}
	case "flush":
		s.co.Office.Flush(0, true, func(bool, int64) { s.printf("flushed") })
	case "failover":
		for _, w := range s.writes {
			w.fail()
		}
		s.co.Stop()
		s.limits.MemoryMax = int64(s.number(args, "memory=", int(s.limits.MemoryMax)))
		s.elect()
	case "hold":
		s.held = args
	case "commit":
		s.commit()
	case "usage":
		s.printf("%d bytes", s.co.Office.Bytes())
	default:
		s.playClient(words[0], args[0], s.clients[args[0]])
	}
}

func (s *scenario) playClient(verb, id string, d *device) {
	switch verb {
	case "read":
		next := &d.state.Positions[0].Offset
		for ; *next < s.logs.End(); *next++ {
			if strings.HasPrefix(s.logs.Messages[*next].Name, id+"/") {
				d.state.Deliveries = append(d.state.Deliveries, stored.Delivery{Shard: offlinetest.Topic, Offset: *next, QoS: 1})
			}
		}
		s.printf("%s gets %s", id, s.describe(d.state.Deliveries))
		s.store(id, s.table.Save(id, d.claim()))
	case "ack":
		d.state.Deliveries = nil
		s.store(id, s.table.Save(id, d.claim()))
	case "stall":
		var wanted []stored.Position
		for _, delivery := range d.state.Deliveries {
			wanted = append(wanted, delivery.Position())
		}
		s.co.Rescue(id, d.token, wanted, func(status session.Status, copies offline.Redirects) {
			copies.Apply(d.state.Deliveries, offlinetest.Home)
			s.printf("%s is told of %d copies, with status %d", id, len(copies), status)
		})
	case "leave":
		s.store(id, s.table.Release(0, id, d.claim(), true, false))
	default:
		s.t.Fatalf("unknown command %q", verb)
	}
}

func (d *device) claim() session.Record {
	return session.Record{Token: d.token, Expiry: session.NeverExpires, Body: d.state.Encode()}
}

func (s *scenario) connect(id string, clean bool) {
	if !clean {
		s.co.Office.HandOver(0, id)
	}
	s.tokens++
	d := s.table.Acquire(0, id, session.Record{Token: s.tokens, Expiry: session.NeverExpires}, clean, 0)
	state, _ := stored.ParseState(d.Record.Body)
	if d.Record.Number == s.tokens {
		s.printf("%s has a new session", id)
		state.Subscriptions = []stored.Subscription{{Filter: id + "/#", Options: 1}, {Filter: "all", Options: 1}}
		state.Positions = []stored.Position{{Shard: offlinetest.Topic, Offset: s.logs.End()}}
	} else {
		s.printf("%s resumes with %s", id, s.describe(state.Deliveries))
	}
	s.clients[id] = &device{s.tokens, state}
	s.store(id, d)
}

func (s *scenario) store(id string, d session.Decision) {
	if d.Step != session.Store {
		s.t.Fatalf("%s is refused with status %d", id, d.Status)
	}
	s.co.Store(id, d.Record, func(bool) {})
}

func (s *scenario) elect() {
	alive := func(session.Address) bool { return true }
	s.writes = nil
	s.table = &session.Registry{Table: session.NewTable(1), SessionsMax: 100, BytesMax: 1 << 20, Clustered: true, Alive: alive}
	s.co = offlinetest.NewCoordinator(offlinetest.Options{
		Logs: s.logs, Table: s.table, Limits: s.limits,
		Now:        func() int64 { return 0 },
		Submit:     func(commit, fail func()) { s.writes = append(s.writes, write{commit, fail}) },
		Slow:       func() bool { return false },
		Overloaded: func() bool { return slices.Contains(s.held, "overload") },
		OnCommit:   s.onCommit,
		OnAbandon:  func(id string) { s.printf("%s is abandoned", id) },
	})
}

func (s *scenario) settle() {
	for {
		s.co.EndTurn()
		switch {
		case s.co.Busy() && !slices.Contains(s.held, "reads"):
			s.co.Step()
		case len(s.writes) > 0 && !slices.Contains(s.held, "writes"):
			s.commit()
		default:
			return
		}
	}
}

func (s *scenario) commit() {
	w := s.writes[0]
	s.writes = s.writes[1:]
	w.commit()
}

func (s *scenario) onCommit(key string, value []byte, offset int64) {
	record, _ := session.ParseRecord(value)
	switch isCopy := strings.HasPrefix(key, stored.CopyKey); {
	case isCopy && value == nil:
		s.printf("log: delete copy of #%d", s.copies[key])
	case isCopy:
		s.copies[key], _ = s.logs.Original(stored.Delivery{Shard: offlinetest.Home, Offset: offset})
		s.printf("log: copy of #%d", s.copies[key])
	case key == stored.TailsKey:
		tail, _ := stored.Search(stored.ParsePositions(value), offlinetest.Topic)
		s.printf("log: checkpoint at %d", tail.Offset)
	case value == nil:
		s.printf("log: delete session %s", key)
	case len(record.Body) > 0:
		state, _ := stored.ParseState(record.Body)
		mode := "connected"
		if state.Followed {
			mode = "following"
		} else if record.Token == 0 {
			mode = "offline"
		}
		s.printf("log: session %s %s at %d with %s", key, mode, state.Positions[0].Offset, s.describe(state.Deliveries))
	}
	if _, _, missing := s.logs.Copies(); len(missing) > 0 {
		s.t.Errorf("stored sessions refer to the deleted copies %d", missing)
	}
}

func (s *scenario) describe(deliveries []stored.Delivery) string {
	var words []string
	for _, d := range deliveries {
		offset, exists := s.logs.Original(d)
		word := fmt.Sprint("#", offset)
		if d.Shard == offlinetest.Home {
			word += "*"
		}
		if !exists {
			word += "(deleted)"
		}
		words = append(words, word)
	}
	return cmp.Or(strings.Join(words, " "), "nothing")
}
