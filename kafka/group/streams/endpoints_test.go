package streams

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

func withEndpoint(host string) func(*beat) {
	return func(r *beat) { r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: host, Port: 80} }
}

// joinThreads lets threads join a group with two tasks for each, and send heartbeats until it is stable. Every so many share an
// endpoint; 0 is for none. The replies are encoded, since they are part of the cost.
func joinThreads(t testing.TB, threads, perEndpoint int) {
	config := Config{SessionTimeout: time.Hour, HeartbeatInterval: 5 * time.Second, InitialDelay: 3 * time.Second, MembersMax: threads}
	topics := topicSet{"in": int32(2 * threads)}
	now := time.UnixMilli(1e12)
	g := New("g", Options{Config: config, Topics: topics, Admit: func(*Request, int, int) error { return nil }}, &State{}, now)
	clients, known := make([]client, threads), make([]int32, threads)
	for i := range clients {
		clients[i] = client{id: fmt.Sprint("m", i), process: fmt.Sprint("p", i/max(perEndpoint, 1))}
		clients[i].topology.Subtopologies = []subtopology{stateless("in")}
	}
	var encoded []byte
	for ; g.Phase() != consumer.PhaseStable; now = now.Add(config.HeartbeatInterval) {
		for i := range clients {
			c := &clients[i]
			req := c.request()
			req.EndpointInformationEpoch = known[i]
			if perEndpoint > 0 {
				withEndpoint(c.process)(req)
			}
			r, err := NewRequest(req, "client", "/host")
			if err != nil {
				t.Fatal(err)
			}
			resp, _, err := g.Heartbeat(now, r)
			if err != nil {
				t.Fatal(err)
			}
			encoded = resp.AppendTo(encoded[:0])
			c.epoch, known[i] = resp.MemberEpoch, resp.EndpointInformationEpoch
			if resp.ActiveTasks != nil {
				c.active = resp.ActiveTasks
			}
		}
	}
}

// Allocations serve as a measure of the work, since they can be counted exactly.
func TestR22JoiningCostsAThreadTheSameInALargeGroup(t *testing.T) {
	for _, perEndpoint := range []int{1, 4} {
		perThread := func(threads int) float64 {
			return testing.AllocsPerRun(1, func() { joinThreads(t, threads, perEndpoint) }) / float64(threads)
		}
		if small, large := perThread(40), perThread(400); large > 1.5*small {
			t.Errorf("%d threads an endpoint: %.0f allocations for each of 40 threads, %.0f for each of 400", perEndpoint, small, large)
		}
	}
}

// After any history the list and its epoch are those of a new coordinator, and a reply that waits to be sent stays as it was.
func TestR12EndpointsFollowEveryChange(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	w := newWorld(t, topicSet{"in": 5, "plain": 2}, stateful("in", "log"), subtopology{SubtopologyID: "1", SourceTopics: []string{"plain"}})
	w.configure(func(c *Config) { c.Standbys = 1 })
	watcher := w.client("w")
	watcher.beat()
	clients := []*client{w.client("a1"), w.client("a2"), w.client("b1"), w.client("b2"), w.client("c")}
	for range 300 {
		waiting := watcher.last
		encoded := waiting.AppendTo(nil)
		for range 3 {
			switch c, n := clients[random.IntN(len(clients))], random.IntN(20); {
			case n < 2 && c.epoch > 0:
				c.beat(at(-1))
			case n == 2:
				c.beat(withEndpoint("elsewhere"))
			case n == 3:
				w.setTopic("plain", 1+random.Int32N(3))
			default:
				c.beat(withEndpoint(c.process))
			}
		}
		w.equal(waiting.AppendTo(nil), encoded)

		watcher.beat()
		kept := watcher.last
		w.failOver()
		fresh := kmsg.NewPtrStreamsGroupHeartbeatResponse()
		w.g.fill(fresh, &Request{StreamsGroupHeartbeatRequest: watcher.request()}, nil, w.now)
		w.equal(kept.EndpointInformationEpoch, fresh.EndpointInformationEpoch)
		w.equal(kept.PartitionsByUserEndpoint, fresh.PartitionsByUserEndpoint)
		watcher.beat()
	}
}

func BenchmarkJoin(b *testing.B) {
	for _, perEndpoint := range []int{0, 1, 4} {
		for _, threads := range []int{40, 400} {
			b.Run(fmt.Sprintf("perEndpoint=%d,threads=%d", perEndpoint, threads), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					joinThreads(b, threads, perEndpoint)
				}
			})
		}
	}
}
