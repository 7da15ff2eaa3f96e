package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

// answerPatience tells a broker that waits for a hung device from one on a starved host.
const answerPatience = 30 * time.Second

// HungDevice leads a single broker's clients into the locks that a file system holds while its device hangs.
type HungDevice struct {
	T             *testing.T
	Broker        *bt.Broker
	Healthy, Sick string // data directories
	Hang          func() (thaw func())
}

// HungDeviceSettings put all clients on one event loop, and make all consumers read the mapped log.
func HungDeviceSettings() map[string]string {
	return map[string]string{"millrace.net.loops": "1", "millrace.cache.bytes": "0"}
}

// Check fails unless the healthy directory's clients are served throughout. It logs their longest waits.
func (h HungDevice) Check() {
	t := h.T
	served := CreateTopicIn(t, h.Broker, h.Healthy, bt.FreshName("served"), map[string]string{"segment.bytes": "1048576"})
	unsynced := map[string]string{bt.AcksFsync: "false"}
	unmapped, _ := h.sickTopic(unsynced)
	growing, _ := h.sickTopic(unsynced)
	fsynced, segment := h.sickTopic(map[string]string{bt.AcksFsync: "false", "flush.messages": "3"})
	c := bt.Dial(t, h.Broker.Addr)
	c.Fetch(growing, 0, 0)
	c.Fetch(fsynced, 0, 0)
	h.must(unix.Syncfs(int(segment.Fd())))

	// The journal's next commit will hold the inodes of these segments.
	c.MustProduce(unmapped, 0, batchOfBytes(100))
	c.MustProduce(fsynced, 0, batchOfBytes(largeBatchBytes))

	var flusher sync.WaitGroup
	defer flusher.Wait()
	thaw := sync.OnceFunc(h.Hang())
	defer thaw()
	clients := h.startBystanders(served, thaw)
	defer clients.stop()

	// An fsync keeps a page locked if that is dirty again while its earlier writeback hangs. The fetch follows at once.
	flusher.Go(func() { _ = unix.SyncFileRange(int(segment.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) })
	clients.awaitRounds(2)
	h.produce(fsynced, 100)
	h.await("an fsync waits", func() bool { return h.waitsForPage() || h.stalled() })
	h.fetch(fsynced, 1)

	// A new file's fsync begins the commit. Preallocation and writeback then wait for it, as would an update of the access time.
	flusher.Go(h.commitJournal)
	const batches = 12
	for offset := range int64(batches) {
		h.produce(growing, largeBatchBytes)
		clients.awaitRounds(1)
		h.fetch(growing, offset/2)
	}
	h.await("/readyz names the directory", func() bool {
		clients.awaitRounds(4)
		return h.stalled()
	})
	h.fetch(unmapped, 0)
	for offset := range int64(batches) {
		h.fetch(growing, offset)
	}

	clients.awaitRounds(20) // That includes a new segment, which has to be mapped.
	bt.Want(t, "the device hung throughout", t.Failed() || h.stalled(), true)
}

// CreateTopicIn creates a topic whose only partition is in the given directory of a single broker.
func CreateTopicIn(t *testing.T, b *bt.Broker, dir, name string, configs map[string]string) bt.Topic {
	c := bt.Dial(t, b.Addr)
	var others []string
	for _, d := range c.Request(&kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs {
		if d.Dir != dir {
			others = append(others, d.Dir)
		}
	}
	code, message := c.SetBrokerConfigs(false, map[string]string{"cordoned.log.dirs": strings.Join(others, ",")})
	bt.Want(t, "cordoning: "+message, code, bt.ErrNone)
	return b.CreateTopic(t, name, 1, configs)
}

// largeBatchBytes is more than one page fault maps.
const largeBatchBytes = 500_000

func batchOfBytes(size int) *bt.Batch { return bt.BatchOf(strings.Repeat("v", size)) }

// sickTopic returns a topic with one record, and its segment.
func (h HungDevice) sickTopic(configs map[string]string) (bt.Topic, *os.File) {
	pattern := filepath.Join(h.Sick, "*", "*.msg")
	before, _ := filepath.Glob(pattern)
	topic := CreateTopicIn(h.T, h.Broker, h.Sick, bt.FreshName("sick"), configs)
	bt.Dial(h.T, h.Broker.Addr).MustProduce(topic, 0, batchOfBytes(100))

	added, _ := filepath.Glob(pattern)
	added = slices.DeleteFunc(added, func(path string) bool { return slices.Contains(before, path) })
	if len(added) != 1 {
		h.T.Fatalf("the new segments in %s are %q", h.Sick, added)
	}
	segment, err := os.Open(added[0])
	h.must(err)
	h.T.Cleanup(func() { segment.Close() })
	return topic, segment
}

func (h HungDevice) must(err error) {
	h.T.Helper()
	if err != nil {
		h.T.Fatal(err)
	}
}

func (h HungDevice) await(what string, cond func() bool) {
	bt.Eventually(h.T, what, func() bool { return h.T.Failed() || cond() })
}

// produce sends a request whose answer may never come.
func (h HungDevice) produce(topic bt.Topic, size int) {
	bt.Dial(h.T, h.Broker.Addr).Send(bt.ProduceRequest(12, 1, topic, bt.Part{Records: batchOfBytes(size).Encode()}), 12)
}

// fetch sends a request whose answer may never come.
func (h HungDevice) fetch(topic bt.Topic, offset int64) {
	bt.Dial(h.T, h.Broker.Addr).Send(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: 1 << 20}), 12)
}

func (h HungDevice) commitJournal() {
	f, err := os.CreateTemp(filepath.Dir(h.Sick), "commit")
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil {
		h.T.Error(err)
	}
}

func (h HungDevice) stalled() bool {
	_, body := h.Broker.AskAdmin(h.T, "GET", "/readyz")
	return strings.Contains(body, "data directory "+h.Sick+" is stalled")
}

// blockedThreads returns the kernel stacks of the broker's threads that are in an uninterruptible wait.
func (h HungDevice) blockedThreads() string {
	var stacks strings.Builder
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", h.Broker.Pid))
	for _, thread := range threads {
		if status, _ := os.ReadFile(thread + "/status"); strings.Contains(string(status), "disk sleep") {
			stack, _ := os.ReadFile(thread + "/stack")
			fmt.Fprintf(&stacks, "%s\n", stack)
		}
	}
	return stacks.String()
}

func (h HungDevice) waitsForPage() bool { return strings.Contains(h.blockedThreads(), "writepages") }

// bystanders are clients that never use the hung device.
type bystanders struct {
	rounds chan struct{} // closed when they have ended
	stop   func()
}

func (b bystanders) awaitRounds(n int) {
	for range n {
		<-b.rounds
	}
}

// startBystanders sends ApiVersions, Produce and Fetch in rounds. A failure thaws the device, so that the test can end.
func (h HungDevice) startBystanders(topic bt.Topic, thaw func()) bystanders {
	c := bt.Dial(h.T, h.Broker.Addr)
	records := batchOfBytes(70_000).Encode() // It is large enough for io_uring.
	longest := map[string]time.Duration{}
	round := func(offset int64) error {
		for _, req := range []kmsg.Request{
			&kmsg.ApiVersionsRequest{},
			bt.ProduceRequest(12, 1, topic, bt.Part{Records: records}),
			bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset}),
		} {
			name, began := kmsg.NameForKey(req.Key()), time.Now()
			if err := ask(c, req); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			longest[name] = max(longest[name], time.Since(began).Round(100*time.Microsecond))
		}
		return nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	rounds := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		defer close(rounds)
		for offset := int64(0); ctx.Err() == nil; offset++ {
			if err := round(offset); err != nil {
				h.T.Errorf("beside a hung device: %v\n%s", err, h.blockedThreads())
				thaw()
				return
			}
			select {
			case rounds <- struct{}{}:
			default:
			}
			time.Sleep(25 * time.Millisecond) // The pace keeps the healthy disk from filling.
		}
		h.T.Log("the longest waits beside a hung device:", longest)
	})
	return bystanders{rounds, func() {
		cancel()
		running.Wait()
	}}
}

// ask returns an error unless a bystander's request succeeds.
func ask(c *bt.Conn, req kmsg.Request) error {
	frame, correlation := c.Frame(req, req.GetVersion())
	if err := c.TrySendFrame(frame); err != nil {
		return err
	}
	resp, err := c.TryReceive(req, correlation, answerPatience)
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		return kerr.ErrorForCode(ProducedPart(resp).ErrorCode)
	case *kmsg.FetchResponse:
		if p := resp.Topics[0].Partitions[0]; len(p.RecordBatches) == 0 {
			return fmt.Errorf("no records, error code %d", p.ErrorCode)
		}
	}
	return err
}
