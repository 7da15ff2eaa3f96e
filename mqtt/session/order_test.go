package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

type logged struct {
	name, text string
	timestamp  int64
	partition  int
	offset     int64
	qos0       bool
}

// orderWorld models some partitions and one subscriber to all names, who reads them as an Order allows.
type orderWorld struct {
	order    Order[int]
	now      int64
	logs     [][]logged
	retained []logged
	next     []int64
	present  []int64 // QoS 0 messages below it were published while the subscriber was away
	barrier  []int64
	got      []logged
}

func (w *orderWorld) grow(partitions int) {
	for len(w.logs) < partitions {
		w.logs, w.next, w.present = append(w.logs, nil), append(w.next, 0), append(w.present, 0)
	}
}

func (w *orderWorld) publish(m logged, retain bool) {
	w.now++
	m.timestamp, m.offset = w.now, int64(len(w.logs[m.partition]))
	w.logs[m.partition] = append(w.logs[m.partition], m)
	if retain {
		m.text += " (retained)"
		w.retained = append(slices.DeleteFunc(w.retained, func(old logged) bool { return old.name == m.name }), m)
	}
}

func (w *orderWorld) ends() (ends []int64) {
	for _, log := range w.logs {
		ends = append(ends, int64(len(log)))
	}
	return ends
}

func (w *orderWorld) barrierOf(p int) int64 {
	if p < len(w.barrier) {
		return w.barrier[p]
	}
	return 0
}

func (w *orderWorld) subscribe() {
	w.barrier = w.ends()
	w.order.SetBarrier(w.barrierOf)
}

func (w *orderWorld) behind(yield func(int, int64) bool) {
	for p, log := range w.logs {
		if w.next[p] < int64(len(log)) && !yield(p, w.next[p]) {
			return
		}
	}
}

// step reads at most one record of a partition, and sends the retained messages if they are due.
func (w *orderWorld) step(p int) {
	if at := w.next[p]; at < int64(len(w.logs[p])) && !w.order.Waits(p, at) {
		if m := w.logs[p][at]; m.qos0 && at < w.present[p] {
			w.next[p]++
		} else if w.order.Admits(p, at, m.timestamp) {
			w.got = append(w.got, m)
			w.next[p]++
		}
	}
	w.order.Advance(w.behind)
	for p, offset := range w.behind {
		if !w.order.Holds(p, offset) {
			return
		}
	}
	if w.barrier != nil {
		for _, m := range w.retained {
			if RetainedIsDue(m.offset, w.barrierOf(m.partition)) {
				w.got = append(w.got, m)
			}
		}
		w.barrier = nil
		w.order.SetBarrier(nil)
	}
}

// read lets the subscriber read each of the partitions in turn, as far as it can.
func (w *orderWorld) read(partitions []int) {
	for range 2*w.now + 2 {
		for _, p := range partitions {
			for range w.now {
				w.step(p)
			}
		}
	}
}

func (w *orderWorld) command(t *testing.T, d *datadriven.TestData) (out string) {
	var numbers []int
	switch d.Cmd {
	case "partitions":
		d.ScanArgs(t, "count", &numbers)
		w.grow(numbers[0])
		if w.now > 0 {
			w.order.Merge(w.now)
		}
	case "publish": // lines of: partition name payload [retain] [qos0]
		for line := range strings.Lines(d.Input) {
			f := strings.Fields(line)
			record := logged{partition: int(f[0][0] - '0'), name: f[1], text: f[2], qos0: slices.Contains(f, "qos0")}
			w.publish(record, slices.Contains(f, "retain"))
		}
	case "return":
		w.present = w.ends()
	case "subscribe":
		w.subscribe()
	case "read":
		d.ScanArgs(t, "partitions", &numbers)
		w.read(numbers)
		for _, m := range w.got {
			out += fmt.Sprintln(m.name, m.text)
		}
		w.got = nil
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return out
}

func TestOrderScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/order", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, new(orderWorld).command)
	})
}

func TestSubscriberNeverGoesBackInTime(t *testing.T) {
	for seed := range uint64(300) {
		random, w := rand.New(rand.NewPCG(seed, 0)), new(orderWorld)
		w.grow(1)
		for range 150 {
			switch n, name := random.IntN(40), random.IntN(6); {
			case n == 0 && len(w.logs) < 5:
				w.grow(len(w.logs) + 1)
				w.order.Merge(w.now)
			case n == 1:
				w.subscribe()
			case n == 2:
				w.present = w.ends()
			case n < 16:
				w.publish(logged{partition: name % len(w.logs), name: fmt.Sprint(name), qos0: n < 6}, true)
			default:
				w.step(random.IntN(len(w.logs)))
			}
		}
		w.subscribe()
		w.read([]int{4 % len(w.logs), 3 % len(w.logs), 2 % len(w.logs), 1 % len(w.logs), 0})
		last := map[string]int64{}
		for _, m := range w.got {
			if m.timestamp < last[m.name] {
				t.Fatalf("seed %d: %+v follows time %d", seed, m, last[m.name])
			}
			last[m.name] = m.timestamp
		}
		for _, m := range w.retained {
			if last[m.name] != m.timestamp || !w.order.Idle() {
				t.Fatalf("seed %d: %+v is newer than time %d, or %+v is not idle", seed, m, last[m.name], w.order)
			}
		}
	}
}
