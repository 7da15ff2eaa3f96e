package streams

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Members come and go, replies are lost and the coordinator fails over. By what the members themselves believe, no task is
// ever active twice or held twice in a process, and nobody is fenced.
func TestR08R09Histories(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { playHistory(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func playHistory(t *testing.T, rng *rand.Rand) {
	w := newWorld(t, topicSet{"in": 5, "plain": 2}, stateful("in", "log"), subtopology{SubtopologyID: "1", SourceTopics: []string{"plain"}})
	var clients []*client
	for step := range 300 {
		switch i, n := rng.IntN(max(len(clients), 1)), rng.IntN(40); {
		case len(clients) == 0 || n < 3 && len(clients) < 7:
			clients = append(clients, w.client(fmt.Sprintf("%c%d", 'a'+rng.IntN(3), step)))
		case n < 5:
			clients[i].beat(at(-1))
			clients = slices.Delete(clients, i, i+1)
		case n == 5:
			w.failOver()
		case n == 6:
			w.configure(func(c *Config) {
				c.Standbys, c.AssignmentInterval = rng.IntN(3), time.Duration(rng.IntN(2))*time.Second
			})
		case n == 7:
			w.setTopic("plain", rng.Int32N(2)*2)
		case n < 14:
			w.equal(w.send(clients[i].request()).ErrorCode, int16(0))
		default:
			clients[i].beat()
			w.equal(clients[i].last.ErrorCode, int16(0))
		}
		w.pass(25 * time.Millisecond)
		w.countHolders(clients)
	}
	if len(clients) == 0 {
		return
	}
	w.setTopic("plain", 2)
	w.configure(func(c *Config) { c.AssignmentInterval = 0 })
	w.settle(clients...)
	processes := map[string]bool{}
	for _, c := range clients {
		processes[c.process] = true
	}
	active, standby := w.countHolders(clients)
	w.equal([]int{active, standby}, []int{7, 5 * min(w.config.Standbys, len(processes)-1)})
}

func (w *world) countHolders(clients []*client) (active, standby int) {
	seen := map[string]bool{}
	once := func(prefix string, tasks []kmsg.TaskIDs) int {
		names := taskNames(prefix+" %s_%d", tasks)
		for _, name := range names {
			if seen[name] {
				w.Fatalf("held twice: %s", name)
			}
			seen[name] = true
		}
		return len(names)
	}
	for _, c := range clients {
		active += once("active", c.active)
		once("in process "+c.process, c.active)
		standby += once("in process "+c.process, c.standby)
	}
	return active, standby
}
