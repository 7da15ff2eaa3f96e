package coordinator

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/meta/cluster"
)

// regexResolver matches the regular expressions of subscriptions against the topic names. It has its own goroutine, because a
// slow expression would otherwise delay every group.
type regexResolver struct {
	groups  *Service
	mu      sync.Mutex
	queue   []*regexJob
	waiting map[string]*regexJob // The jobs of queue that have not begun, by group.
	running sync.WaitGroup       // Tracks the worker goroutine, which exists only while the queue is not empty.
}

type regexJob struct {
	group   string
	regexes []string
}

// regexTimeout limits the time for matching one expression. After a timeout the expression keeps its previous topics.
const regexTimeout = 500 * time.Millisecond

// resolve queues a group's expressions for matching. A group has one waiting job at most, so the queue stays bounded even if
// groups ask faster than expressions are matched.
func (r *regexResolver) resolve(id string, regexes []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if job := r.waiting[id]; job != nil {
		job.regexes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(job.regexes, regexes))))
		return
	}
	if r.waiting == nil {
		r.waiting = map[string]*regexJob{}
	}
	r.waiting[id] = &regexJob{id, regexes}
	r.queue = append(r.queue, r.waiting[id])
	if len(r.queue) == 1 {
		r.running.Go(r.work)
	}
}

// work drains the queue. A job stays in the queue until it is done, so that resolve starts no second worker.
func (r *regexResolver) work() {
	for {
		r.mu.Lock()
		job := r.queue[0]
		delete(r.waiting, job.group)
		r.mu.Unlock()
		r.match(job)
		r.mu.Lock()
		r.queue = r.queue[1:]
		left := len(r.queue)
		r.mu.Unlock()
		if left == 0 {
			return
		}
	}
}

func (r *regexResolver) match(job *regexJob) {
	g := r.groups
	image := g.node.Image()
	names := func(f func(string) bool) { image.Topics(func(t *cluster.Topic) bool { return f(t.Name) }) }
	found := make(map[string][]string, len(job.regexes))
	givenUp := 0
	for _, regex := range job.regexes {
		began := time.Now()
		over := func() bool { return time.Since(began) > regexTimeout || g.running.Err() != nil }
		topics, ok := consumer.Match([]string{regex}, names, over)[regex]
		if ok {
			found[regex] = topics
			continue
		}
		givenUp++
		g.o.Logger.Warn("groups: a regular expression takes too long to match against the topics, so it keeps its previous matches",
			slog.String("group", job.group), slog.String("regex", regex[:min(len(regex), 200)]), slog.Int("topics", image.TopicCount()))
	}
	g.Run(func(c *group.Coordinator, now group.Now) { c.Resolved(now, job.group, found, givenUp) })
}
