package routine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestRoutine runs the routine on the program that MILLRACE names. With MILLRACE_TEST_ON=kafka it runs it on Apache Kafka, and adds what
// it finds to the table. The logs of all nodes and clients stay in MILLRACE_TEST_LOGS, if that is set. With MILLRACE_TEST_FLOOD,
// other producers saturate millrace meanwhile.
func TestRoutine(t *testing.T) {
	binary := os.Getenv("MILLRACE")
	if binary == "" {
		t.Skip("MILLRACE does not name the broker's binary: make test-routine")
	}
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1") // No JVM runs for long enough to repay the optimizer.
	dir := os.Getenv("MILLRACE_TEST_LOGS")
	if dir == "" {
		dir = t.TempDir()
	}
	libraries := install(t)

	if os.Getenv("MILLRACE_TEST_ON") == "kafka" {
		found := run(startCluster(t, kafkaSpec(t), dir), libraries, dir)
		expected := readTable(t)
		expected.add(found)
		check(t, os.WriteFile(tableFile, []byte(tableHeader+expected.String()), 0o644))
		return
	}

	expected := readTable(t)
	c := startCluster(t, millraceSpec(t, binary), dir)
	if os.Getenv("MILLRACE_TEST_FLOOD") != "" {
		c.flood()
	}
	for _, f := range run(c, libraries, dir) {
		if !expected.allows(f) && !byDesign(f) {
			t.Errorf("only on millrace: %v", f)
		}
	}
}

// routine is a cluster, its clients, and what they have met.
type routine struct {
	*cluster
	found     *findings
	dir       string // for logs
	proxies   string // their addresses, with commas
	libraries []library
	producers []*producer
	consumers []*consumer // those that run

	partitions []partition // those that are checked
	turn       int         // of the last election
}

// run takes the clients through all steps, and returns what they have met.
func run(c *cluster, libraries []library, dir string) []finding {
	r := &routine{cluster: c, found: &findings{}, dir: dir, libraries: libraries}
	var proxies []string
	for _, addr := range c.addrs {
		proxies = append(proxies, startProxy(c.t, addr, r.found))
	}
	r.proxies = strings.Join(proxies, ",")

	for _, s := range steps() {
		began := time.Now()
		r.found.begin(s.name)
		s.do(r)
		r.judge(s.leadersMove)
		c.t.Logf("%s: %.0f s", s.name, time.Since(began).Seconds())

		var details strings.Builder
		for _, f := range r.found.all() {
			fmt.Fprintln(&details, f)
		}
		check(c.t, os.WriteFile(filepath.Join(dir, "findings.txt"), []byte(details.String()), 0o644))
	}

	if c.compresses {
		c.awaitCompressed(r.own(busy))
	}

	found := r.found.all()
	c.t.Logf("the clients have met:\n%v", tableOf(found))
	return found
}

// each calls a function for all items at once, and waits for it.
func each[T any](items []T, do func(T)) {
	var all sync.WaitGroup
	for _, item := range items {
		all.Go(func() { do(item) })
	}
	all.Wait()
}

func (r *routine) startProducer(p *producer) {
	args := []string{"produce", r.proxies, p.name}
	if p.guarantee != p.byDefault {
		args = append(args, "idempotent")
	}
	p.unanswered = map[string]*sent{}
	p.stuck = false
	p.heardAt = time.Time{}
	p.process = p.start(r.t, r.dir, p.handle, args...)
}

// newConsumers returns a group without members for each library. It reads the topics of the library's producers, and some others.
func (r *routine) newConsumers(group string, others ...string) (consumers []*consumer) {
	for _, l := range r.libraries {
		c := &consumer{library: l, group: l.name + "." + group, topics: slices.Clone(others), received: map[position]string{}}
		for _, p := range r.producers {
			if p.library.name == l.name {
				c.topics = append(c.topics, p.name)
			}
		}
		consumers = append(consumers, c)
	}
	return consumers
}

// join adds a member to each group.
func (r *routine) join(consumers []*consumer) {
	for _, c := range consumers {
		c.members = append(c.members, c.start(r.t, r.dir, c.handle, append([]string{"consume", r.proxies, c.name, c.group}, c.topics...)...))
	}
}

// sendDuring has every producer write during an event, and for a moment after it. Each send spans the given partitions, of which those
// without a topic are the producer's own.
func (r *routine) sendDuring(event func(), partitions ...partition) {
	done := make(chan struct{})
	var sending sync.WaitGroup
	defer sending.Wait()
	defer close(done)
	for _, p := range r.producers {
		to := slices.Clone(partitions)
		for i := range to {
			if to[i].topic == "" {
				to[i].topic = p.name
			}
		}
		sending.Go(func() { p.send(to, done) })
	}
	event()
}

func (r *routine) send(partitions ...partition) { r.sendDuring(func() {}, partitions...) }

// judge checks the records of all clients. A producer with a fault is restarted, so that the fault is not blamed on the next step too.
func (r *routine) judge(leadersMoved bool) {
	logs := r.read(r.partitions)
	for _, p := range r.producers {
		faults := p.judge(logs, leadersMoved)
		if p.ended() {
			faults["crashes"] = p.logEnd()
		}
		r.found.noteFaults("producer", p.name, faults)
		if len(faults) > 0 {
			p.kill()
			r.startProducer(p)
		}
	}
	each(r.consumers, func(c *consumer) { r.found.noteFaults("consumer", c.name, c.judge(logs)) })
}
