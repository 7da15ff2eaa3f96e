package streams

import (
	"cmp"
	"container/heap"
	"fmt"
)

// thread is a member in a plan.
type thread struct {
	ranked
	member  int // its index in the assignor's input
	process *process
	load    int // tasks of any role
}

// process is the threads that share a state directory.
type process struct {
	ranked
	threads ranking[*thread]
	load    int
	rack    rack // That of its first thread.
}

func (p *process) least() *thread { return p.threads.items[0] }

// loads finds the least loaded thread in logarithmic time: the assignor runs on the goroutine that all groups share.
type loads struct {
	threads   []*thread
	processes ranking[*process]
	racks     [][]*process // The processes, grouped by equal rack.
}

func newLoads(members []applicant) *loads {
	l := &loads{}
	l.processes.compare = func(a, b *process) int {
		return cmp.Or(cmp.Compare(a.least().load, b.least().load), cmp.Compare(a.load*b.threads.Len(), b.load*a.threads.Len()),
			cmp.Compare(a.least().member, b.least().member))
	}
	byLoad := func(a, b *thread) int { return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.member, b.member)) }
	byID, byRack := map[string]*process{}, map[string]int{}
	for i, m := range members {
		p := byID[m.process]
		if p == nil {
			p = &process{threads: ranking[*thread]{compare: byLoad}, rack: m.rack}
			name := fmt.Sprintf("%q", m.rack)
			if _, known := byRack[name]; !known {
				byRack[name], l.racks = len(l.racks), append(l.racks, nil)
			}
			l.racks[byRack[name]] = append(l.racks[byRack[name]], p)
			byID[m.process] = p
			l.processes.Push(p) // All loads are 0, so insertion order is a valid heap.
		}
		l.threads = append(l.threads, &thread{member: i, process: p})
		p.threads.Push(l.threads[i])
	}
	return l
}

func (l *loads) add(t *thread, tasks int) {
	t.load += tasks
	t.process.load += tasks
	heap.Fix(&t.process.threads, t.index)
	heap.Fix(&l.processes, t.process.index)
}

// least returns the least loaded thread outside the excluded processes. Ties go to the least loaded process. excluded may be
// nil, and must not exclude every process.
func (l *loads) least(excluded func(*process) bool) *thread {
	for excluded != nil && excluded(l.processes.items[0]) {
		defer heap.Push(&l.processes, heap.Pop(&l.processes))
	}
	return l.processes.items[0].least()
}

// ranked holds an item's index in its ranking.
type ranked struct{ index int }

func (r *ranked) setIndex(i int) { r.index = i }

// ranking is a heap.Interface whose items track their own index.
type ranking[T interface{ setIndex(int) }] struct {
	items   []T
	compare func(a, b T) int
}

// Len implements heap.Interface.
func (r *ranking[T]) Len() int { return len(r.items) }

// Less implements heap.Interface.
func (r *ranking[T]) Less(i, j int) bool { return r.compare(r.items[i], r.items[j]) < 0 }

// Swap implements heap.Interface.
func (r *ranking[T]) Swap(i, j int) {
	r.items[i], r.items[j] = r.items[j], r.items[i]
	r.items[i].setIndex(i)
	r.items[j].setIndex(j)
}

// Push implements heap.Interface.
func (r *ranking[T]) Push(x any) {
	x.(T).setIndex(len(r.items))
	r.items = append(r.items, x.(T))
}

// Pop implements heap.Interface.
func (r *ranking[T]) Pop() any {
	last := r.items[len(r.items)-1]
	r.items = r.items[:len(r.items)-1]
	return last
}
