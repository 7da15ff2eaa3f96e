package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/test/lab"
)

// masked reports whether the cluster hides a fault from clients while it lasts, provided that it is the only fault. The cluster
// cannot hide a frozen process, which accepts requests and never answers them.
func masked(fault string) bool {
	return slices.Contains([]string{"kill", "clean stop", "cut off", "cut one way", "cut one link", "reject", "reject one link",
		"full disk", "failed disk", "hung disk", "reassignment", "removal"}, fault) || strings.HasPrefix(fault, "sick: ")
}

type clientPartition struct {
	client    string
	partition int32
}

// pause is a time in which a client made no progress in a partition.
type pause struct {
	clientPartition
	from, to time.Time
}

// pauses detects client pauses and judges them against the faults that were active. It is safe for concurrent use.
type pauses struct {
	mu         sync.Mutex
	last       map[clientPartition]time.Time
	ended      []pause                             // since the last judgement
	longest    map[string]map[string]time.Duration // by single fault and client
	complaints []string
}

func newPauses() *pauses {
	return &pauses{last: map[clientPartition]time.Time{}, longest: map[string]map[string]time.Duration{}}
}

func (p *pauses) progress(client string, partition int32, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	of := clientPartition{client, partition}
	if last, ok := p.last[of]; ok {
		p.ended = append(p.ended, pause{of, last, now})
	}
	p.last[of] = now
}

// forgetClients is called when the clients have exited.
func (p *pauses) forgetClients() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.last)
	p.ended = nil
}

// progressedSince counts the (client, partition) pairs that have made progress since t.
func (p *pauses) progressedSince(t time.Time) (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, last := range p.last {
		if last.After(t) {
			count++
		}
	}
	return count
}

func (p *pauses) complain(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.complaints = append(p.complaints, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// judge attributes the pauses since its last call, finished or not, to the faults, which ended at undone. It returns each
// client's longest pause, and the pauses that were too long.
func (p *pauses) judge(faults []string, undone, now time.Time) (longest map[string]time.Duration, tooLong []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for of, last := range p.last {
		p.ended = append(p.ended, pause{of, last, now})
	}
	name := strings.Join(faults, " and ")
	longest = map[string]time.Duration{}
	for _, e := range p.ended {
		length := e.to.Sub(e.from).Round(100 * time.Millisecond)
		longest[e.client] = max(longest[e.client], length)
		counted, limit := min(length, e.to.Sub(undone)), lab.ResumeMax
		if masked(name) {
			counted, limit = length, lab.PauseMax
		} else if strings.HasPrefix(name, "new addresses") {
			limit = lab.VanishedMax
		}
		if counted > limit {
			tooLong = append(tooLong, fmt.Sprintf("%s: the %s stood still in partition %d for %v from %s",
				name, e.client, e.partition, length, e.from.Format(time.TimeOnly)))
		}
	}
	p.ended = nil
	if len(faults) > 1 {
		name = "two at once"
	}
	if p.longest[name] == nil {
		p.longest[name] = map[string]time.Duration{}
	}
	for client, length := range longest {
		p.longest[name][client] = max(p.longest[name][client], length)
	}
	p.complaints = append(p.complaints, tooLong...)
	return longest, tooLong
}

// conclude fails the test for the collected complaints. They are deferred until now so that a long run continues after one.
func (p *pauses) conclude(t *testing.T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, fault := range slices.Sorted(maps.Keys(p.longest)) {
		t.Logf("longest pauses by %s: %v", fault, p.longest[fault])
	}
	if len(p.complaints) > 0 {
		t.Errorf("%d too long pauses, errors of real clients and stale answers:\n%s",
			len(p.complaints), strings.Join(p.complaints[:min(300, len(p.complaints))], "\n"))
	}
}

func TestPausesAreJudgedByTheirFaults(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	f := func(want int, undone, resumed int64, faults ...string) {
		t.Helper()
		p := newPauses()
		for second := range int64(200) {
			p.progress("client", 0, at(second))
			if second == 0 || second >= resumed {
				p.progress("client", 1, at(second))
			}
		}
		if _, tooLong := p.judge(faults, at(undone), at(200)); len(tooLong) != want || len(p.complaints) != want {
			t.Errorf("%v until %d s, resumed at %d s: %q", faults, undone, resumed, tooLong)
		}
	}
	f(0, 60, 10, "cut off")
	f(1, 60, 11, "cut off")
	f(0, 60, 90, "cut off", "kill")
	f(0, 60, 90, "pause")
	f(1, 60, 91, "pause")
	f(0, 0, 60, "new addresses")
	f(1, 0, 1000, "new addresses")
}
