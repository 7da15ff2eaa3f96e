package limits

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// The broker gets the setting that a cgroup of decodingLimit would give it, and its memory is sampled. Unlike the cgroup, that needs no
// root, and shows how far a row passes the limit.
const (
	decodingLimit = 512 << 20
	decodingHeap  = decodingLimit / 100 * 70
	decodingCPUs  = "GOMAXPROCS=32"

	// decodingPartitions each have one large batch, and one client.
	decodingPartitions = 24
	// leadingRecords come before it in a small batch, so that its segment shrinks at rest, whatever form the large one takes.
	leadingRecords = 200
	// ordinaryRecords are in the bystander's topic.
	ordinaryRecords = 60_000
	orderBytes      = 1000

	uncompressed = "compression.type=uncompressed"
	tiered       = "remote.storage.enable=true"
	// unpacksUploads has the topic compressed at rest, but not during the test.
	unpacksUploads = bt.CompressAfter + "=3600000"
)

// The special timestamps of ListOffsets.
const (
	latest          = -1
	earliestLocal   = -4
	earliestPending = -6
)

// history is what has happened to the large batches before a row begins.
type history string

const (
	nothing           history = "new"
	young             history = "young"
	youngUncompressed history = "young, uncompressed"
	packedAtRest      history = "at rest"
	uploaded          history = "evicted"
	unpackedBy11      history = "at rest by 0.11.0"
	uploadedBy11      history = "evicted by 0.11.0"
	// inBothForms has the batches packed in the store, and unpacked by 0.11.0 on the disk.
	inBothForms history = "both forms by 0.11.0"
)

// decodingSite keeps the data directory and the store of each history, for batches of one size.
type decodingSite struct {
	megabytes int
	released  string // the program of 0.11.0
	dir       string
	records   []bt.Record
	batch     []byte
	saved     map[history]savedHistory
}

type savedHistory struct {
	topic, ordinary bt.Topic
	first           int64 // the offset of the large batch
}

// orders returns records of orderBytes that zstd shrinks about fiftyfold. Their many short words cost the encoder of chunks more memory
// than JSON does.
func orders(name string, count int, newest int64) (records []bt.Record) {
	random := rand.New(rand.NewPCG(1, 2))
	words := strings.Repeat("the paper has been delivered to the door ", 25)
	for i := range count {
		value := fmt.Appendf(nil, "order %d %s", i, words)[:orderBytes-16]
		value = fmt.Appendf(value, "%016x", random.Uint64())
		records = append(records, bt.Record{Key: fmt.Append(nil, name, "-", i), Value: value, Timestamp: newest - int64(count-i)})
	}
	return records
}

func newDecodingSite(t *testing.T, megabytes int, released string) *decodingSite {
	s := &decodingSite{megabytes: megabytes, released: released, dir: t.TempDir(), saved: map[history]savedHistory{}}
	s.records = orders("order", megabytes*1_000_000/orderBytes, bt.Now())
	s.batch = bt.NewBatch(s.records...).Compressed(bt.Zstd).Encode()
	return s
}

func decodingConfigs() map[string]string {
	return map[string]string{bt.CompressAfter: "-1", "retention.ms": "-1", "max.message.bytes": "2000000"}
}

// decodingRun is one row on one history.
type decodingRun struct {
	*testing.T
	*decodingSite
	savedHistory
	from   history
	node   *bt.Node
	known  bool // The row may fail.
	remark string

	brokerPid, commandPid atomic.Int64
	ended                 atomic.Bool
	watching              sync.WaitGroup
	peak                  int64
}

func (s *decodingSite) newRun(t *testing.T, from history) *decodingRun {
	node := bt.NewCluster(t, 1, "millrace.tier.url=file://"+filepath.Join(s.dir, "live", "store"), "millrace.tier.upload.interval.ms=100",
		"log.retention.check.interval.ms=100", "log.cleaner.backoff.ms=100", "millrace.admin.write=true").Nodes[0]
	node.PeerAddr, node.List = "", ""
	node.DataDir = filepath.Join(s.dir, "live", "data")
	bt.Require(t, "remove", os.RemoveAll(filepath.Join(s.dir, "live")), nil)
	return &decodingRun{T: t, decodingSite: s, from: from, node: node}
}

// open starts the broker under the limit, on a copy of a history, and begins to watch its memory.
func (s *decodingSite) open(t *testing.T, from history) *decodingRun {
	kept := filepath.Join(s.dir, string(from))
	if _, found := s.saved[from]; !found {
		s.saved[from] = s.newRun(t, from).writeHistory()
		bt.Require(t, "rename", os.Rename(filepath.Join(s.dir, "live"), kept), nil)
	}

	r := s.newRun(t, from)
	r.savedHistory = s.saved[from]
	bt.Require(t, "copy", exec.Command("cp", "-a", kept, filepath.Join(s.dir, "live")).Run(), nil)
	r.node.Settings["millrace.memory.bytes.max"] = fmt.Sprint(decodingHeap)
	r.node.Wrapper = []string{"env", decodingCPUs}
	r.watching.Go(r.watch)
	t.Cleanup(func() { r.ended.Store(true) })
	r.start()
	return r
}

// writeHistory runs without a limit.
func (r *decodingRun) writeHistory() savedHistory {
	if strings.HasSuffix(string(r.from), "0.11.0") {
		r.node.Binary = r.released
	}
	bt.Require(r.T, "mkdir", os.MkdirAll(filepath.Join(r.dir, "live", "store"), 0o700), nil)
	r.start()
	if r.from == packedAtRest || r.from == unpackedBy11 {
		r.writeOrdinary()
	}

	r.topic = r.node.CreateTopic(r, "large", decodingPartitions, decodingConfigs())
	if r.from == youngUncompressed {
		r.alter(uncompressed)
	}
	if r.from != nothing {
		r.first = leadingRecords
		r.send(9, bt.NewBatch(orders("leading", leadingRecords, r.records[0].Timestamp)...).Encode(), bt.ErrNone).produce()
	}

	switch r.from {
	case packedAtRest, unpackedBy11:
		r.compressAtRest()
	case uploaded, uploadedBy11:
		r.alter(unpacksUploads).upload().evict()
	case inBothForms:
		r.upload().compressAtRest()
	}
	r.node.Stop(r)
	return r.savedHistory
}

func (r *decodingRun) writeOrdinary() {
	const batchRecords = 100
	r.ordinary = r.node.CreateTopic(r, "ordinary", 1, decodingConfigs())
	c, batch := r.dial(), bt.NewBatch(orders("ordinary", batchRecords, bt.Now())...).Encode()
	for range ordinaryRecords / batchRecords {
		bt.RequireCode(r.T, "produce", c.Produce(r.ordinary, 0, batch).ErrorCode, bt.ErrNone)
	}
	r.topic = r.ordinary
	r.compress(ordinaryRecords * orderBytes)
}

func (r *decodingRun) start() {
	r.node.Spawn(r)
	r.brokerPid.Store(int64(r.node.Pid))
	r.node.AwaitReady(r)
}

func (r *decodingRun) restart(meanwhile func()) {
	r.node.Stop(r)
	meanwhile()
	r.start()
}

func (r *decodingRun) dial() *bt.Conn { return bt.Dial(r, r.node.Addr) }

// end returns the offset after the large batch.
func (r *decodingRun) end() int64 { return r.first + int64(len(r.records)) }

func (r *decodingRun) alter(configs ...string) *decodingRun {
	var changes []bt.ConfigChange
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		changes = append(changes, bt.Change(name, 0, &value))
	}
	bt.RequireCode(r.T, fmt.Sprint(configs), r.dial().AlterTopic(r.topic.Name, changes...), bt.ErrNone)
	return r
}

func (r *decodingRun) await(what string, cond func() bool) {
	r.Helper()
	bt.Eventually(r, what, func() bool {
		holds := cond()
		if !holds {
			time.Sleep(50 * time.Millisecond)
		}
		return holds
	})
}

func (r *decodingRun) awaitOffsets(what string, timestamp int64, want func(partition int32) int64) {
	r.Helper()
	c := r.dial()
	for p := range int32(decodingPartitions) {
		r.await(what, func() bool { return c.ListOffsetV(11, r.topic, p, timestamp).Offset == want(p) })
	}
}

// metric returns the sum of a metric's series.
func (r *decodingRun) metric(name string) (sum float64) {
	for line := range strings.Lines(r.node.Metrics(r)) {
		if strings.HasPrefix(line, "millrace_"+name+" ") || strings.HasPrefix(line, "millrace_"+name+"{") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			bt.Require(r.T, name, err, nil)
			sum += value
		}
	}
	return sum
}

// awaitMetric waits for as long as the metric grows, since workers get only what CPU a busy host has left.
func (r *decodingRun) awaitMetric(name string, least float64) {
	r.Helper()
	for seen := r.metric(name); seen < least; seen = r.metric(name) {
		r.await(fmt.Sprint(name, " grows from ", seen, " towards ", least), func() bool { return r.metric(name) > seen })
	}
}

// watch samples the anonymous memory of the broker, its workers and a command together.
func (r *decodingRun) watch() {
	var workers []int64
	for n := 0; !r.ended.Load(); n++ {
		broker := r.brokerPid.Load()
		if n%20 == 0 {
			workers = childrenOf(broker)
		}
		sum := anonymousBytes(broker) + anonymousBytes(r.commandPid.Load())
		for _, pid := range workers {
			sum += anonymousBytes(pid)
		}
		r.peak = max(r.peak, sum)
		time.Sleep(10 * time.Millisecond)
	}
}

// procFile returns nothing once the process has ended.
func procFile(pid int64, name string) []byte {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return data
}

func statusField(pid int64, name string) (value int64) {
	_, rest, _ := bytes.Cut(procFile(pid, "status"), []byte("\n"+name+":"))
	_, _ = fmt.Sscan(string(rest), &value)
	return value
}

func anonymousBytes(pid int64) int64 { return statusField(pid, "RssAnon") << 10 }

// childrenOf leaves out a child that has yet to execute its program, since that shows its parent's memory.
func childrenOf(parent int64) (children []int64) {
	entries, _ := os.ReadDir("/proc") // finish notices if /proc shows nothing.
	for _, entry := range entries {
		pid, err := strconv.ParseInt(entry.Name(), 10, 64)
		isChild := err == nil && parent != 0 && statusField(pid, "PPid") == parent
		if isChild && !bytes.Equal(procFile(pid, "cmdline"), procFile(parent, "cmdline")) {
			children = append(children, pid)
		}
	}
	return children
}

// fail fails the row unless that is known.
func (r *decodingRun) fail(what string) {
	if r.known {
		r.remark = "KNOWN FAILURE: " + what
		return
	}
	r.remark = "FAILURE: " + what
	r.Error(what)
}

func (r *decodingRun) finish() {
	r.ended.Store(true)
	r.watching.Wait()
	switch {
	case r.Failed() && !strings.Contains(r.remark, "FAILURE"):
		r.remark = "FAILURE: it did not finish"
	case r.peak == 0:
		r.Error("no memory was seen")
	case r.peak > decodingLimit:
		r.fail("it passes the limit")
	}
}
