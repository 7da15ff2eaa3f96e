//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	"millrace/sim/kernel"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

// atOnce is more than an answer takes in a calm if it waits for nothing.
const atOnce = 3 * time.Millisecond

// Configs of topics that many scripts use. A small segment holds three batches of one record of 300 bytes.
const (
	smallSegments = "internal.segment.bytes=1700"
	fsyncEach     = "flush.messages=1"
	neverFsync    = bt.AcksFsync + "=false" // Not even a lone replica fsyncs for acks=all.
)

const never = "9223372036854775807"

// exact is a script that counts and times. It runs in a calm, with true clocks and the real thresholds and store sizes, so that
// every answer and every metric has one correct value.
type exact struct {
	*simulation
	node *bt.Node // the first
	conn *bt.Conn // to that node, since its last start

	// troubled is set by a script whose faults cause more complaints than it can name.
	troubled   bool
	complaints []string // see complains
}

// exactly runs a script that begins with e.begin. Afterwards the nodes must have no leak, and only the complaints that it has named.
func exactly(t *testing.T, size int, script func(e *exact)) {
	simulate(t, nodes(size), func(s *simulation) {
		e := &exact{simulation: s, node: s.Nodes[0]}
		s.Set("millrace.scrub.period.ms", "0")
		s.Set("log.segment.delete.delay.ms", "0")
		s.Set(bt.AcksFsync, "false") // The fsyncs of a lone replica would hide those that a script is about; see atTheDefaults.
		for _, n := range s.Nodes {
			n.FixedStores, n.Thresholds = true, hotpath.Defaults()
			n.Host().DriftPPM, n.Host().StallOneIn = 0, 0
		}
		kernel.SetCalm(true)
		script(e)
		e.checkComplaints()
		e.weigh()
	})
}

// begin starts the nodes that are down, with more settings of the form name=value.
func (e *exact) begin(settings ...string) {
	for name, value := range pairs(settings) {
		e.Set(name, value)
	}
	e.start()
	e.conn = e.dial(e.node)
	if e.admin == nil {
		e.openAdmin()
	}
}

// weigh deletes all topics, and expects no leak. A process that was killed leaves its open files charged to the simulated disk.
func (e *exact) weigh() {
	e.wantAtRest()
	e.emptyAndWeigh()
	e.wantAtRest()
	for _, n := range e.Nodes {
		if strings.Count(n.Log(), "broker ready") == 1 {
			e.Await("the removed files are closed", func() bool { return n.Disk().UsedByRemoved() == 0 && len(segmentsOf(n)) == 0 })
		}
	}
}

func pairs(settings []string) map[string]string {
	all := map[string]string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		all[name] = value
	}
	return all
}

func (e *exact) dial(n *bt.Node) *bt.Conn { return bt.Dial(e.T, n.Addr) }

// reset breaks a connection. A broker still answers one that is only closed.
func (e *exact) reset(c *bt.Conn) {
	e.Check(errors.Join(c.NetConn.(interface{ SetLinger(int) error }).SetLinger(0), c.NetConn.Close()))
}

// newTopic returns a topic that the first node leads and all others follow.
func (e *exact) newTopic(partitions int, configs ...string) bt.Topic {
	var ids []int32
	for _, n := range e.Nodes {
		ids = append(ids, n.ID)
	}
	topic := e.NewTopic(e.T, pairs(configs), slices.Repeat([][]int32{ids}, partitions)...)
	time.Sleep(20 * time.Millisecond) // The followers begin to pull.
	return topic
}

// complains says that some node must log a warning or an error whose message has this text.
func (e *exact) complains(texts ...string) { e.complaints = append(e.complaints, texts...) }

var complaintLine = regexp.MustCompile(`level=(?:WARN|ERROR) msg="([^"]*)".*`)

func (e *exact) checkComplaints() {
	heard := map[string]bool{}
	for _, n := range e.Nodes {
		for _, line := range complaintLine.FindAllStringSubmatch(n.Log(), -1) {
			at := slices.IndexFunc(e.complaints, func(text string) bool { return strings.Contains(line[1], text) })
			if at >= 0 {
				heard[e.complaints[at]] = true
			} else if !e.troubled && !heard[line[1]] {
				heard[line[1]] = true
				e.T.Errorf("node %d complains: %s", n.ID, line[0])
			}
		}
	}
	for _, text := range e.complaints {
		if !heard[text] {
			e.T.Errorf("no node complains of %q", text)
		}
	}
}

// sees compares values, joined by spaces, with the expected text, and lets the script go on.
func (e *exact) sees(what, want string, got ...any) {
	e.T.Helper()
	bt.Want(e.T, what, strings.TrimSpace(fmt.Sprintln(got...)), want)
}

func (e *exact) between(what string, got, least, most float64) {
	e.T.Helper()
	if got < least || got > most {
		e.T.Errorf("%s: got %v, want %v to %v", what, got, least, most)
	}
}

// takes expects an action to last so long, and at most slack longer.
func (e *exact) takes(what string, least, slack time.Duration, do func()) {
	e.T.Helper()
	began := time.Now()
	do()
	if took := time.Since(began); took < least || took > least+slack {
		e.T.Errorf("%s took %v, want %v to %v", what, took, least, least+slack)
	}
}

// counts holds how much series grow, by the beginning of their names after "millrace_".
type counts map[string]int

// counted expects a node's metrics to grow by exactly so much during an action.
func (e *exact) counted(what string, n *bt.Node, want counts, do func()) {
	e.T.Helper()
	before := n.Metrics(e.T)
	do()
	time.Sleep(2 * watermarkDelay) // The followers learn of the action.
	after := n.Metrics(e.T)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		family, _, _ := strings.Cut(name, "{")
		bt.Want(e.T, "whether "+family+" is exported", strings.Contains(after, "millrace_"+family), true)
		bt.Want(e.T, what+": "+name, int(e.sumIn(after, name, "")-e.sumIn(before, name, "")), want[name])
	}
}

// passes expects the nodes to take paths of sim/paths.go exactly so often during an action.
func (e *exact) passes(what string, want counts, do func()) {
	e.T.Helper()
	before := probe.Paths()
	do()
	after := probe.Paths()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		bt.Want(e.T, what+": "+name, after[name]-before[name], want[name])
	}
}

// numbered returns a batch of one record, whose value of so many bytes is the offset that it is meant for.
func numbered(offset int64, bytes int) *bt.Batch {
	return bt.BatchOf(fmt.Sprintf("%-*d", bytes, offset))
}

// fill appends numbered records to a partition, each in a batch of its own.
func (e *exact) fill(topic bt.Topic, partition int32, records, bytes int) {
	end := e.conn.LogEnd(topic, partition)
	for i := range int64(records) {
		e.conn.MustProduce(topic, partition, numbered(end+i, bytes))
	}
}

// toAll sends one batch to each of a topic's first partitions, in one request.
func toAll(topic bt.Topic, partitions int32, acks int16, b *bt.Batch) *kmsg.ProduceRequest {
	var parts []bt.Part
	for p := range partitions {
		parts = append(parts, bt.Part{Partition: p, Records: b.Encode()})
	}
	return bt.ProduceRequest(12, acks, topic, parts...)
}

// fromAll names a topic's first partitions for a Fetch.
func fromAll(partitions int32, offset int64) (from []bt.FetchFrom) {
	for p := range partitions {
		from = append(from, bt.FetchFrom{Partition: p, Offset: offset})
	}
	return from
}

// send sends a request in its version, and returns a function that waits for the response.
func send[Response kmsg.Response](c *bt.Conn, req kmsg.Request) func() Response {
	correlation := c.Send(req, req.GetVersion())
	return func() Response { return c.Receive(req, correlation).(Response) }
}

func inVersion(version int16, req kmsg.Request) kmsg.Request {
	req.SetVersion(version)
	return req
}

func produce(c *bt.Conn, req *kmsg.ProduceRequest) []kmsg.ProduceResponseTopicPartition {
	return send[*kmsg.ProduceResponse](c, req)().Topics[0].Partitions
}

func fetch(c *bt.Conn, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	return send[*kmsg.FetchResponse](c, req)()
}

// numberedIn checks that a partition's answer has numbered records from an offset on, and returns how many.
func (e *exact) numberedIn(part kmsg.FetchResponseTopicPartition, from int64) int {
	e.T.Helper()
	records, _, err := bt.Delivered(part, from)
	e.Check(err)
	e.sees("the error code of a Fetch", "0", part.ErrorCode)
	for i, r := range records {
		if want := from + int64(i); r.Offset != want || strings.TrimSpace(string(r.Value)) != strconv.FormatInt(want, 10) {
			e.T.Fatalf("offset %d has %.20q, where offset %d is due", r.Offset, r.Value, want)
		}
	}
	return len(records)
}

// recordsAt returns what a node serves of partition 0. Unlike Conn.Records it works at a follower.
func (e *exact) recordsAt(n *bt.Node, topic bt.Topic) (all []bt.Record) {
	for offset, conn := int64(0), e.dial(n); ; {
		records, next, err := bt.Delivered(conn.Fetch(topic, 0, offset), offset)
		if e.Check(err); next == offset {
			return all
		}
		all, offset = append(all, records...), next
	}
}

func (e *exact) evict() {
	for _, path := range segmentsOf(e.node) {
		e.Check(e.node.Disk().Evict(path))
	}
}

func (e *exact) sizeOf(path string) int {
	size, err := e.node.Disk().Size(path)
	e.Check(err)
	return int(size)
}

// folderOf is in the paths of a partition's files alone.
func folderOf(topic bt.Topic, partition int32) string {
	return fmt.Sprintf("%x-%d/", topic.ID, partition)
}

// hold blocks the first node's next operation of a kind on a path that has a text, until release is called.
func (e *exact) hold(kind disktest.Kind, text string) (release func()) {
	released := make(chan struct{})
	e.node.Disk().Inject(disktest.Fault{Kind: kind, Path: text, Until: released})
	return func() { close(released) }
}

// operations returns how many of a kind the first node does during an action, on the paths that have a text.
func (e *exact) operations(kind disktest.Kind, text string, do func()) (count int) {
	e.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
		if k == kind && strings.Contains(path+"/", text) {
			count++
		}
	}
	do()
	e.node.BeforeDiskOperation = nil
	return count
}

func sleeping(span time.Duration) func() { return func() { time.Sleep(span) } }
