package streams

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// assignorName is the name of the only assignor, as in Apache Kafka.
const assignorName = "sticky"

// applicant is the assignor's input for one member.
type applicant struct {
	process  string
	rack     rack
	previous Assignment        // Its previous target, which may name tasks that no longer exist.
	offsets  []kmsg.TaskOffset // Offsets of the task state that its process has on disk.
}

// taskSet is the tasks of one subtopology.
type taskSet struct {
	subtopology string
	count       int32
	stateful    bool
}

// placement is one task in a plan.
type placement struct {
	Task
	wasActive  *thread
	wasStandby []*thread
	warm       []warmth // The threads that have state for the task, best first.
	active     *thread
	standbys   []*thread
}

// warmth describes the local state that a thread, and thus its process, has for a task.
type warmth struct {
	thread *thread
	rank   int // 2 if the task was active there, 1 if a standby, 0 if only an offset was reported.
	offset int64
}

// plan is an assignment under construction.
type plan struct {
	*loads
	stateful, stateless []*placement // by subtopology and partition
}

// assign divides tasks among members; the result is parallel to them.
//
// The members' numbers of active tasks differ by at most one, as do their numbers of stateful active tasks. Within that
// constraint a task stays where it is, or else moves to a process that has its state. Each stateful task gets the requested
// number of standbys, if there are enough other processes. They go to racks that the task's other copies are not in, even if
// that makes the load uneven. Running assign on its own result changes nothing.
func assign(members []applicant, sets []taskSet, standbys int) []Assignment {
	if len(members) == 0 {
		return nil
	}
	p := newPlan(members, sets)
	p.placeActive(p.stateful, len(p.stateful))
	p.placeActive(p.stateless, len(p.stateful)+len(p.stateless))
	p.placeStandbys(min(standbys, p.processes.Len()-1))
	result := make([]Assignment, len(members))
	for i := range result {
		result[i] = Assignment{}
	}
	for _, task := range slices.Concat(p.stateful, p.stateless) {
		add := func(t *thread, role Role) {
			key := Key{task.Subtopology, role}
			result[t.member][key] = append(result[t.member][key], task.Partition)
		}
		add(task.active, Active)
		for _, t := range task.standbys {
			add(t, Standby)
		}
	}
	return result
}

func newPlan(members []applicant, sets []taskSet) *plan {
	p := &plan{loads: newLoads(members)}
	tasks := map[Task]*placement{}
	for _, set := range sets {
		list := &p.stateless
		if set.stateful {
			list = &p.stateful
		}
		for partition := range set.count {
			task := &placement{Task: Task{set.subtopology, partition}}
			tasks[task.Task], *list = task, append(*list, task)
		}
	}
	for i, m := range members {
		for key, partitions := range m.previous {
			for _, partition := range partitions {
				if task := tasks[Task{key.Subtopology, partition}]; task != nil {
					task.remember(p.threads[i], key.Role)
				}
			}
		}
		for _, o := range m.offsets {
			if task := tasks[Task{o.SubtopologyID, o.Partition}]; task != nil {
				task.warm = append(task.warm, warmth{thread: p.threads[i], offset: o.Offset})
			}
		}
	}
	for _, task := range tasks {
		slices.SortStableFunc(task.warm, func(a, b warmth) int {
			return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(b.offset, a.offset))
		})
	}
	return p
}

func (task *placement) remember(t *thread, role Role) {
	if role == Active {
		task.wasActive, task.warm = t, append(task.warm, warmth{thread: t, rank: 2})
	} else {
		task.wasStandby, task.warm = append(task.wasStandby, t), append(task.warm, warmth{thread: t, rank: 1})
	}
}

// isIn reports whether the task is placed in process p, as active or standby.
func (task *placement) isIn(p *process) bool {
	return task.active.process == p || slices.ContainsFunc(task.standbys, func(t *thread) bool { return t.process == p })
}

// warmThread returns a thread that fits, in the process that has the best state of the task; nil if there is none.
func (task *placement) warmThread(fits func(*thread) bool) *thread {
	for _, w := range task.warm {
		if w.rank > 0 && fits(w.thread) {
			return w.thread
		}
		if t := w.thread.process.least(); fits(t) {
			return t
		}
	}
	return nil
}

// mobility is 1 if a member other than the previously active one has state for the task, and 0 otherwise.
func (task *placement) mobility() int {
	if slices.ContainsFunc(task.warm, func(w warmth) bool { return w.thread != task.wasActive }) {
		return 1
	}
	return 0
}

// placeActive places active tasks evenly. total is their number plus that of the tasks placed before.
func (p *plan) placeActive(tasks []*placement, total int) {
	quota, extra := total/len(p.threads), total%len(p.threads) // extra members get one task more than quota.
	for _, t := range p.threads {
		if t.load > quota {
			extra--
		}
	}
	fits := func(t *thread) bool { return t.load < quota || t.load == quota && extra > 0 }
	place := func(tasks []*placement, choose func(*placement) *thread) {
		for _, task := range tasks {
			if task.active != nil {
				continue
			}
			if t := choose(task); t != nil && fits(t) {
				task.active = t
				if t.load == quota {
					extra--
				}
				p.add(t, 1)
			}
		}
	}
	// An overloaded member keeps the tasks for which no other member has state, and some tasks of each subtopology.
	keepOrder := slices.SortedStableFunc(slices.Values(tasks), func(a, b *placement) int {
		return cmp.Or(cmp.Compare(a.mobility(), b.mobility()), cmp.Compare(a.Partition, b.Partition))
	})
	place(keepOrder, func(task *placement) *thread { return task.wasActive })
	place(tasks, func(task *placement) *thread { return task.warmThread(fits) })
	place(tasks, func(*placement) *thread { return p.least(nil) })
}

// placeStandbys gives each stateful task count standbys. There must be more than count processes.
func (p *plan) placeStandbys(count int) {
	total := len(p.stateless) + len(p.stateful)*(1+count)
	quota := (total + len(p.threads) - 1) / len(p.threads)
	place := func(choose func(*placement) *thread) {
		for _, task := range p.stateful {
			for len(task.standbys) < count {
				t := choose(task)
				if t == nil {
					break
				}
				task.standbys = append(task.standbys, t)
				p.add(t, 1)
			}
		}
	}
	place(func(task *placement) *thread {
		if i := slices.IndexFunc(task.wasStandby, func(t *thread) bool { return !task.isIn(t.process) }); i >= 0 {
			return task.wasStandby[i]
		}
		return nil
	})
	place(func(task *placement) *thread {
		unfit := p.unfitFor(task.copiesWithout(nil))
		return task.warmThread(func(t *thread) bool { return t.load < quota && !unfit(t.process) })
	})
	place(func(task *placement) *thread { return p.least(p.unfitFor(task.copiesWithout(nil))) })
	for p.moveStandbys() {
	}
}

// moveStandbys moves standbys to better racks, or where that evens out the load, and reports whether it moved any. Each move
// lowers the overlap of racks, or keeps it and lowers the spread of the load, so repeating it ends.
func (p *plan) moveStandbys() (moved bool) {
	for _, task := range p.stateful {
		for i, from := range task.standbys {
			unfit := p.unfitFor(task.copiesWithout(from))
			if to := p.least(unfit); unfit(from.process) || to.load+1 < from.load {
				task.standbys[i], moved = to, true
				p.add(from, -1)
				p.add(to, 1)
			}
		}
	}
	return moved
}
