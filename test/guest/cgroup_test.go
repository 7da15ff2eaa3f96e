package guest

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// TestBackpressureInCgroup saturates a disk under cgroup v2's memory.max and io.max. The broker must hold the busy producers back before
// the kernel pauses all. The default limits are small, because emulation is slow.
func TestBackpressureInCgroup(t *testing.T) {
	const memoryVariable, speedVariable = "MILLRACE_TEST_MEMORY_MIB", "MILLRACE_TEST_DISK_MIB"
	memoryMiB := bt.Number(t, memoryVariable, 128)
	speedMiB := bt.Number(t, speedVariable, 4)
	if os.Getenv(stepVariable) == "" {
		m := newMachine(t, memoryMiB+512, "ext4")
		m.boot("saturate", fmt.Sprint(memoryVariable, "=", memoryMiB), fmt.Sprint(speedVariable, "=", speedMiB))
		return
	}

	b := startConfined(t, memoryMiB<<20, speedMiB<<20)
	const busyPartitions = 2
	busy, light := b.NewTopic(t, busyPartitions, nil), b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(light, 0, bt.BatchOf("first"))

	const duration = 20 * time.Second
	end := time.Now().Add(duration)
	var producers sync.WaitGroup
	defer producers.Wait()
	for partition := range int32(busyPartitions) {
		producers.Go(func() { saturate(t, bt.Dial(t, b.Addr), busy, partition, end) })
	}

	var longest time.Duration
	for pace := time.Tick(50 * time.Millisecond); time.Now().Before(end); <-pace {
		began := time.Now()
		c.MustProduce(light, 0, bt.BatchOf("light"))
		longest = max(longest, time.Since(began))
	}

	held := b.Metric(t, "millrace_engine_throttled_writes_total")
	rateMiB := float64(c.LogEnd(busy, 0)+c.LogEnd(busy, 1)) * busyBatchBytes / (1 << 20) / duration.Seconds()
	t.Logf("%.1f MiB/s; %.0f writes were held back; the light producer waited up to %v", rateMiB, held, longest)
	bt.Want(t, "backpressure has begun", held > 0, true)
	bt.Want(t, "the light producer waits less than a second", longest < time.Second, true)
	bt.Want(t, "the busy producers get the disk's speed", rateMiB > 0.9*float64(speedMiB), true)
}

// startConfined starts a broker in a cgroup of its own.
func startConfined(t *testing.T, memoryBytes, bytesPerSecond uint64) *bt.Broker {
	const root, group = "/sys/fs/cgroup/", "/sys/fs/cgroup/broker/"
	d := mountDisks(t, "ext4")[0]
	device, err := os.ReadFile("/sys/block/dm-0/dev")
	must(t, err)
	set(t, root+"cgroup.subtree_control", "+memory +io")
	must(t, os.Mkdir(group, 0o755))
	set(t, group+"memory.max", memoryBytes)
	set(t, group+"io.max", fmt.Sprintf("%s wbps=%d", strings.TrimSpace(string(device)), bytesPerSecond))

	set(t, group+"cgroup.procs", os.Getpid())
	defer set(t, root+"cgroup.procs", os.Getpid())
	return bt.Start(t, map[string]string{"log.dirs": d.dataDir})
}

const busyBatchBytes = 256 << 10

// saturate sends one frame again and again, which costs the emulated CPU least.
func saturate(t *testing.T, c *bt.Conn, topic bt.Topic, partition int32, end time.Time) {
	records := bt.BatchOf(strings.Repeat("v", busyBatchBytes)).Encode()
	req := bt.ProduceRequest(12, 1, topic, bt.Part{Partition: partition, Records: records})
	frame, correlation := c.Frame(req, 12)
	for time.Now().Before(end) && !t.Failed() {
		c.SendFrame(frame)
		c.Receive(req, correlation)
	}
}
