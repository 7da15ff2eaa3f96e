package bench

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
)

// This file runs a load of real clients, as R1, R2 and workload files have it. In its Settings, Connections are the producers of each
// topic, Readers are the groups of each topic, Members are the consumers of each group, and Rate counts records per second.

// Invariants of a load of real clients:
//
//   - Producers and consumers are numbered alike in all processes, and each number belongs to exactly one process.
//   - A record's timestamp is the time at which it was due, so any process can compute its latency.
//   - Unless the run is interrupted, the acknowledged, stored and received records are compared; see Figures.checkCount.
//   - A process leaves the topics and groups alone while another still has a member in the groups.

const (
	// A producer buffers at most bufferedMax records, and all of a process together about bufferedAllMax.
	bufferedMax, bufferedAllMax = 100_000, 2_000_000
	// quietTime is how long the topics must not grow before the other processes' producers count as finished.
	quietTime = 5 * time.Second
	// sayEvery is how often a wait for the groups is reported.
	sayEvery = 10 * time.Second
)

// clientLoad is a load of franz-go clients, which batch, keep fetch sessions and commit offsets as applications do.
//
// Several processes deal the producers and consumers among them. They do not talk to each other: the names of topics and groups
// follow from their options, they start by the clock, and they see each other's progress in the cluster.
type clientLoad struct {
	runner   *runner
	settings Settings
	gate     *gate
	topics   []*topic
	groups   []*clientGroup // of all processes
	values   [][]byte
	seed     maphash.Seed
	hashes   map[uint64]bool // of the values

	clients   []*kgo.Client
	producers []*clientProducer
	consumers []*clientConsumer

	start       int64         // on the run's clock
	gap         atomic.Uint64 // The bits of a float64: nanoseconds between two records of one producer.
	notBefore   atomic.Int64  // Records that were due earlier and are not sent yet are left out.
	reading     context.Context
	stopReading context.CancelFunc
	stored      int64         // The sum of the end offsets.
	appendTime  atomic.Bool   // A consumer has got a record whose timestamp the broker has set.
	codecs      atomic.Uint32 // A bit for each of Codecs in which a consumer has got a batch.
	commits     atomic.Int64  // Those that followed a poll.
	extras      []Extra

	// The nodes' counters before the first record, or why they are unknown.
	counters    Counters
	countersErr error
}

// clientGroup is a consumer group on one topic.
type clientGroup struct {
	name  string
	topic *topic
	next  []atomic.Int64 // The offset after the last record that this process has received, by partition.
	local bool           // This process has a member.
}

// runClients creates the topics with the given configs and measures real clients on them, whose records take their values from values.
// If the records do not add up, it returns the figures together with the error.
func (r *runner) runClients(ctx context.Context, s Settings, configs map[string]string, values [][]byte) (f *Figures, err error) {
	r.phase = "preparing"
	m := r.newMeasurement(s)
	l := &clientLoad{runner: r, settings: s, gate: m.gate, values: values, seed: maphash.MakeSeed(), hashes: map[uint64]bool{}}
	for _, v := range values {
		l.hashes[maphash.Bytes(l.seed, v)] = true
	}

	l.reading, l.stopReading = context.WithCancel(ctx)
	defer func() {
		l.close(ctx)
		// close empties r.created if it leaves the topics to other processes.
		if err != nil && l.topics != nil && r.created == nil {
			err = fmt.Errorf("%w\nthe topics %s* are left to the other processes: delete them if none is running", err, r.prefix)
		}
	}()

	if err := l.connect(ctx, configs); err != nil {
		return nil, err
	}
	l.counters, l.countersErr = ReadCounters(ctx, r.options.Nodes)
	if err := l.awaitStart(ctx, m); err != nil {
		return nil, err
	}

	m.producers = workers(l.producers)
	m.readers = workers(l.consumers)
	m.afterProducing = l.finish
	m.readLatencyName = DueToReceived
	m.realClients = true
	m.timeline.groups = int64(s.Readers)
	// A prelude runs between the warm-up and the start of the duration, and is measured too.
	if s.Backlog > 0 {
		m.prelude = l.buildAndDrainBacklog
	}
	stopSearch := l.searchIfAsked(ctx) // A rate of 0 asks for the highest sustained rate.
	f, err = m.run(ctx)
	stopSearch()
	if err == nil && r.options.AfterClients != nil {
		err = r.options.AfterClients(ctx)
	}
	if err != nil {
		return nil, err
	}
	if l.appendTime.Load() {
		r.note("the topics have LogAppendTime, so %q counts from the append", Label(DueToReceived))
	}

	f.Part = r.part
	f.Settings = s
	f.Durability = s.durability()
	f.Extras = l.extras
	if s.Role == RoleFile {
		f.sumIntervals() // The rates then leave out the wait for the last records.
	}
	if f.Interrupted {
		return f, nil // Records were under way, so they cannot add up.
	}

	f.Count = &Count{Acknowledged: sum(m.producers).records, Stored: l.stored, Received: sum(m.readers).records, Commits: l.commits.Load()}
	l.addSizes(ctx, f)
	if len(l.consumers) > 0 && f.Count.Received == 0 && r.options.Processes > 1 {
		r.note("the consumers of process %d received no record: either their groups have more consumers than partitions, "+
			"or the other processes did not produce", r.options.Process)
	}
	if r.options.Processes > 1 {
		return f, nil // Only the merged figures can be judged.
	}
	f.describe(r.part, s)
	return f, f.checkCount()
}

// connect creates the topics, and this process's share of the clients.
func (l *clientLoad) connect(ctx context.Context, configs map[string]string) (err error) {
	r := l.runner
	s := l.settings
	topics := max(s.Topics, 1)
	processes := max(r.options.Processes, 1)
	// A client has a connection to each broker, one for the metadata, and a timer or one to its coordinator.
	if err := enoughFiles(topics*(s.Connections+s.Readers*s.Members)/processes*(len(r.brokers)+2) + spareFiles); err != nil {
		return &UsageError{err}
	}

	// batchBytesMax is the default limit of a topic. The map is copied because it is the caller's and may be nil.
	if s.batchBytes() > batchBytesMax {
		configs = maps.Collect(maps.All(configs))
		configs["max.message.bytes"] = strconv.Itoa(s.batchBytes())
	}
	r.phase = "creating topics"
	l.topics, err = r.createTopics(ctx, topics, s.Partitions, configs)
	if err != nil {
		return err
	}

	// The clients are dealt to the processes in turn.
	dealt := 0
	mine := func() bool {
		process := dealt % processes
		dealt++
		return process == max(r.options.Process-1, 0)
	}
	for i := range topics * s.Connections {
		if mine() {
			l.producers = append(l.producers, &clientProducer{load: l, index: i, topic: l.topics[i/s.Connections]})
		}
	}
	for i := range topics * s.Readers {
		t := l.topics[i/s.Readers]
		g := &clientGroup{name: t.name + "-" + strconv.Itoa(i%s.Readers), topic: t, next: make([]atomic.Int64, t.partitions)}
		l.groups = append(l.groups, g)
		for range s.Members {
			if mine() {
				g.local = true
				l.consumers = append(l.consumers, &clientConsumer{load: l, group: g})
			}
		}
	}
	return l.newClients()
}

// newClients gives each worker a client and latency recorders. Their histograms are large, so the workers share one for each CPU.
func (l *clientLoad) newClients() (err error) {
	stripes := runtime.GOMAXPROCS(0)
	for i, p := range l.producers {
		if i < stripes {
			p.latency = newRecorder()
			p.sendDelay = newRecorder()
		}
		p.latency = l.producers[i%stripes].latency
		p.sendDelay = l.producers[i%stripes].sendDelay
		p.client, err = l.newClient(l.settings.producerOptions(), kgo.DefaultProduceTopic(p.topic.name), l.partitioner(),
			kgo.MaxBufferedRecords(min(bufferedMax, bufferedAllMax/len(l.producers))), kgo.WithHooks(traffic{&p.tally, kmsg.Produce}))
		if err != nil {
			return err
		}
	}

	for i, c := range l.consumers {
		if i < stripes {
			c.latency = newRecorder()
		}
		c.latency = l.consumers[i%stripes].latency
		c.client, err = l.newClient(l.settings.consumerOptions(), kgo.ConsumerGroup(c.group.name), kgo.ConsumeTopics(c.group.topic.name),
			kgo.WithHooks(traffic{&c.tally, kmsg.Fetch}))
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *clientLoad) newClient(settings []kgo.Opt, options ...kgo.Opt) (*kgo.Client, error) {
	common := append(l.runner.clientOptions(), kgo.ClientID(clientID))
	client, err := kgo.NewClient(slices.Concat(common, l.settings.timeoutOptions(), settings, options)...)
	if err == nil {
		l.clients = append(l.clients, client)
	}
	return client, err
}

// awaitStart waits until every group has all its members, and then for Options.Start, if that is set. A process that is ready only
// after Start shortens its warm-up, so that all begin to measure together; one that misses the whole warm-up fails.
func (l *clientLoad) awaitStart(ctx context.Context, m *measurement) error {
	r := l.runner
	start := l.runner.options.Start
	deadline := time.Now().Add(adminTimeout)
	advice := ""
	if !start.IsZero() {
		deadline = start.Add(m.warmup)
		advice = ": start all processes with the same file and flags, and leave them more time before --start"
	}

	// Connecting now keeps the login out of the first records' latency. Those records report whatever fails here.
	_ = r.openIdle(ctx, len(l.producers), func(ctx context.Context, i int) error {
		return l.producers[i].client.EnsureProduceConnectionIsOpen(ctx)
	})

	r.phase = "waiting for the consumers"
	said := time.Now()
	answered := time.Now()
	for {
		err := l.checkFormed(ctx)
		if _, down := errors.AsType[*net.OpError](err); !down {
			answered = time.Now()
		} else if time.Since(answered) > stallMax {
			r.partial = new(Figures) // This makes Run report a failed part, and not only an error.
			return fmt.Errorf("the broker has not answered for %v: %w", stallMax, err)
		}

		late := time.Now().After(deadline)
		if err == nil && !late {
			break
		}
		if err == nil {
			err = errors.New("preparing took too long")
		}
		if late || errors.Is(err, kerr.GroupAuthorizationFailed) {
			return fmt.Errorf("%v%s", err, advice)
		}

		if r.options.Say != nil && time.Since(said) >= sayEvery {
			r.options.Say(fmt.Sprintf("%s, for at most %v more: %v", r.phase, time.Until(deadline).Round(time.Second), err))
			said = time.Now()
		}
		if !r.showPhaseAndSleep(ctx, retryBackoff) {
			return context.Cause(ctx)
		}
	}

	if !start.IsZero() {
		r.phase = "waiting for " + start.UTC().Format(time.RFC3339)
		if !r.showPhaseAndSleep(ctx, time.Until(start)) {
			return context.Cause(ctx)
		}
		m.warmup = min(max(time.Until(deadline), 0), m.warmup)
	}

	r.phase = "measuring"
	l.start = r.clock.now()
	if s := l.settings; s.Rate > 0 { // Otherwise searchIfAsked sets the gap.
		l.setGap(s.Rate, len(l.topics)*s.Connections)
	}
	return nil
}

// setGap makes each of the producers send an equal share of a rate, in records per second.
func (l *clientLoad) setGap(rate float64, producers int) {
	l.gap.Store(math.Float64bits(1e9 * float64(producers) / rate))
}

// checkFormed asks the cluster once, and returns nil if the groups of all processes are stable and have all their members.
func (l *clientLoad) checkFormed(ctx context.Context) error {
	if len(l.groups) == 0 {
		return nil
	}
	described, err := l.runner.adm.DescribeGroups(ctx, groupNames(l.groups)...)
	if err := l.runner.refreshOnFailure(ctx, err); err != nil {
		return fmt.Errorf("describe the groups: %w", err)
	}

	for _, g := range l.groups {
		d := described[g.name]
		if d.Err != nil {
			return fmt.Errorf("group %s has not formed: %w", g.name, d.Err)
		}
		if d.State != "Stable" || len(d.Members) != l.settings.Members {
			return fmt.Errorf("group %s has not formed, with %d of %d consumers", g.name, len(d.Members), l.settings.Members)
		}
	}
	return nil
}

func groupNames(groups []*clientGroup) []string {
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = g.name
	}
	return names
}

// sumOfEndOffsets returns how many records the topics have ever stored, including those that were deleted since.
func (l *clientLoad) sumOfEndOffsets(ctx context.Context) (records int64, err error) {
	ends, err := l.runner.endOffsets(ctx, l.topics...)
	for _, end := range ends {
		records += end
	}
	return records, err
}

// lag returns how many records the groups have not committed.
func (l *clientLoad) lag(ctx context.Context, groups []*clientGroup) (records int64, err error) {
	ends, err := l.runner.endOffsets(ctx, l.topics...)
	if err != nil {
		return 0, err
	}
	stored := map[*topic]int64{}
	for i, end := range ends {
		stored[l.topics[i/l.settings.Partitions]] += end
	}

	committed := l.runner.adm.FetchManyOffsets(ctx, groupNames(groups)...)
	_ = l.runner.refreshOnFailure(ctx, committed.Error()) // A group that fails to answer lags until it does.
	for _, g := range groups {
		records += stored[g.topic]
		for _, o := range committed[g.name].Fetched[g.topic.name] {
			records -= max(o.At, 0) // A partition without a commit has the offset -1.
		}
	}
	return records, nil
}

// finish stops the consumers once they have read everything, and sets l.stored. The measurement calls it when this process's producers
// are done. A single process compares its own counts. One of several cannot see the others' counts, so it waits until the topics have
// not grown for quietTime, and then until its groups have committed everything.
func (l *clientLoad) finish(ctx context.Context) (err error) {
	defer l.stopReading()
	several := l.runner.options.Processes > 1
	if several && len(l.consumers) == 0 && !l.cleansAlone() {
		return nil // This process has nothing to read, and need not outlast the other producers.
	}

	acknowledged := sum(workers(l.producers)).records
	for grown := time.Now(); several || l.stored < acknowledged; sleep.For(ctx, retryBackoff) {
		stored, err := l.sumOfEndOffsets(ctx)
		if err != nil {
			return err
		}
		if stored != l.stored {
			l.stored = stored
			grown = time.Now()
		}
		if time.Since(grown) > quietTime || (!several && stored >= acknowledged) {
			break
		}
	}

	local := slices.DeleteFunc(slices.Clone(l.groups), func(g *clientGroup) bool { return !g.local })
	for len(local) > 0 {
		lag := l.stored*int64(l.settings.Readers) - sum(workers(l.consumers)).records
		if several {
			lag, err = l.lag(ctx, local)
		}
		if err != nil || lag <= 0 {
			return err
		}
		if !sleep.For(ctx, retryBackoff) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// cleansAlone reports whether this process deletes the topics of a load without groups, in which none can tell that it is the last.
func (l *clientLoad) cleansAlone() bool {
	return l.settings.Readers == 0 && l.runner.options.Process <= 1
}

// close ends the clients and deletes their groups. Of several processes, the last one to leave the groups deletes them and the
// topics. Errors are ignored, since they do not affect the figures.
func (l *clientLoad) close(ctx context.Context) {
	l.stopReading()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*deleteTimeout)
	defer cancel()

	leaving, left := context.WithTimeout(ctx, reachTimeout)
	defer left()
	var closing sync.WaitGroup
	for _, client := range l.clients {
		closing.Go(func() {
			_ = client.LeaveGroupContext(leaving) // The coordinator may be gone.
			client.Close()
		})
	}
	closing.Wait()

	if !l.runner.reachable(ctx) {
		return // Run tries to delete the topics, and reports those that remain.
	}
	last := l.cleansAlone()
	if names := groupNames(l.groups); len(names) > 0 {
		last = l.runner.options.Processes <= 1 || l.groupsEmpty(ctx, names)
		if last {
			_ = l.runner.retry(ctx, func(ctx context.Context) error {
				_, err := l.runner.adm.DeleteGroups(ctx, names...)
				return l.runner.refreshOnFailure(ctx, err)
			})
		}
	}
	if !last && l.topics != nil {
		// Forgetting the topics keeps Run from deleting them under the other processes.
		l.runner.created = nil
	}
}

// groupsEmpty reports whether the groups have no members. While their coordinator does not answer, they may have some. Groups that
// cannot be described for a lasting reason count as empty.
func (l *clientLoad) groupsEmpty(ctx context.Context, names []string) (empty bool) {
	err := l.runner.retry(ctx, func(ctx context.Context) error {
		described, err := l.runner.adm.DescribeGroups(ctx, names...)
		empty = !slices.ContainsFunc(names, func(g string) bool { return len(described[g].Members) > 0 })
		return l.runner.refreshOnFailure(ctx, err)
	})
	return empty && !isTransient(err)
}
