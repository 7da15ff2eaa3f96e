package bottlenecks

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/volume"
	"millrace/perf/diagnosis"
	"millrace/test/brokertest"
)

var (
	light  = load{rate: 2000, bytes: 1000}
	medium = load{rate: 8000, bytes: 1000}
	// costly is a record that takes long to encode for its size.
	costly = kgo.Record{Key: []byte("k"), Headers: make([]kgo.RecordHeader, 20)}
)

func TestIdleAndHealthy(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.nothing(s.Nodes[0], "idle", "No records were written or read")

		s.consume("billing", "orders")
		stop := s.produce(load{rate: 5e6, bytes: 100})
		full := s.diagnose(s.Nodes[0], "full")
		stop()
		var capacity float64
		for _, n := range full.Sample.Nodes {
			for _, topic := range n.Topics {
				capacity += float64(topic.Records) / n.Seconds
			}
		}

		t.Logf("the capacity is %.0f records/s", capacity)
		s.produce(load{rate: int(capacity / 3), bytes: 100})
		s.diagnose(s.Nodes[0], "settling")
		s.nothing(s.Nodes[0], "third", "No limit of this load")
	})
}

func TestRollingRestart(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.produce(medium)
		s.consume("billing", "orders")
		for _, n := range s.Nodes {
			asked := s.Others(n)[0]
			n.Terminate(t)
			s.nothing(asked, fmt.Sprint("stopping", n.ID), "A restart of")
			n.AwaitExit(t)
			n.Spawn(t)
			s.nothing(asked, fmt.Sprint("starting", n.ID), "A restart of")
			n.AwaitReady(t)
		}
		s.nothing(s.Nodes[0], "restarted", "")
	})
}

func TestQuota(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		others := s.startInnocents()
		s.paste("millrace quota set --client-id '*' producer_byte_rate=200KB")
		s.produce(light)
		f := s.named(diagnosis.Quota, `client "shop" of user`)
		if !strings.Contains(strings.Join(f.Commands, ""), "--client-id shop") {
			t.Errorf("want a command for that client alone, got %q", f.Commands)
		}
		s.paste(f.Commands...)
		others.curedHarmlessly(f)
	})
}

func TestQuotaThatWasRaised(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.startInnocents()
		s.paste("millrace quota set --client-id shop producer_byte_rate=50")
		s.produce(light)
		s.named(diagnosis.Quota, "producer_byte_rate=50 ")
		s.paste("millrace quota set --client-id shop producer_byte_rate=50MB")
		s.nothing(s.Nodes[1], "raised", "No limit of this load")
	})
}

func TestBenchBlamesOnlyItsOwnQuota(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		n := s.Nodes[0]
		t.Setenv("MILLRACE_ADMIN_TOKEN", n.Settings["millrace.admin.token"])
		s.paste("millrace quota set --client-id shop producer_byte_rate=100KB")
		s.produce(light, kgo.ProducerBatchMaxBytes(10_000))
		bench := func() string {
			return s.Exec("sh", "-c", "millrace bench run P3 --duration 3s --warmup 0s --broker "+n.Addr+" --admin "+n.AdminAddr)
		}

		if out := bench(); strings.Contains(out, "quota") || !strings.Contains(out, "finding: ") {
			t.Errorf("want findings, but no quota:\n%s", out)
		}
		s.paste("millrace quota set --client-id millrace-bench producer_byte_rate=20KB")
		if out := bench(); !strings.Contains(out, "limited by a quota") {
			t.Errorf("want a quota:\n%s", out)
		}
	})
}

func TestNodeCPU(t *testing.T) {
	run(t, func(s stage) {
		n := s.Nodes[0]
		unpinned := n.Wrapper
		n.Wrapper = append([]string{"taskset", "-c", "0"}, unpinned...)
		s.StartAll()
		s.fillArchive(map[string]string{"compression.type": "gzip"}, 200_000, costly)
		s.reread(4)
		f := s.named(diagnosis.SaturatedCPU, "of node 1 are")

		n.Stop(t)
		n.Wrapper = unpinned
		n.Restart(t)
		s.cured(f)
	})
}

func TestOtherProcesses(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.produce(light)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 2 * runtime.NumCPU() {
			hog := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
			hog.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			s.Check(hog.Start())
			t.Cleanup(func() { hog.Wait() })
		}
		f := s.named(diagnosis.OtherProcesses, "nodes 1, 2, 3")
		stop()
		s.cured(f)
	})
}

// confineFirstNode gives node 1 a cgroup of its own, and returns the function that sets its limit in percent of a CPU.
func (s stage) confineFirstNode() (limit func(percent int)) {
	root, file := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"
	if _, err := os.Stat(root); err != nil {
		root, file = "/sys/fs/cgroup", "cpu.max"
	}
	dir, err := os.MkdirTemp(root, "millrace-test-")
	s.Check(err)
	s.T.Cleanup(func() { s.Await("the cgroup is removed", func() bool { return os.Remove(dir) == nil }) })

	n := s.Nodes[0]
	n.Wrapper = append([]string{"sh", "-ec", `echo $$ >"$0"/cgroup.procs; exec "$@"`, dir}, n.Wrapper...)
	return func(percent int) { s.Check(os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, 1000*percent), 0)) }
}

func TestContainerLimit(t *testing.T) {
	run(t, func(s stage) {
		limit := s.confineFirstNode()
		s.start("--partitions 6")
		limit(3)
		s.produce(medium, kgo.ProducerLinger(5*time.Millisecond))
		f := s.named(diagnosis.CPUThrottled, "node 1")
		limit(s.advised(f, "CPUQuota"))
		s.cured(f)
	})
}

func (s stage) startWithOneLoop() {
	s.Nodes[0].Settings["millrace.net.loops"] = "1"
	s.StartAll()
	s.fillArchive(nil, 200_000, costly)
}

func (s stage) restartWithAdvisedLoops(f diagnosis.Finding) {
	n := s.Nodes[0]
	n.Stop(s.T)
	n.Settings["millrace.net.loops"] = fmt.Sprint(s.advised(f, "millrace.net.loops"))
	n.Restart(s.T)
}

func TestEventLoop(t *testing.T) {
	run(t, func(s stage) {
		s.startWithOneLoop()
		for range 4 {
			s.reread(1)
		}
		f := s.named(diagnosis.SaturatedLoop, "node 1")
		s.restartWithAdvisedLoops(f)
		s.cured(f)
	})
}

func TestConnection(t *testing.T) {
	run(t, func(s stage) {
		s.startWithOneLoop()
		stop := s.reread(4)
		f := s.named(diagnosis.SaturatedConnection, `"replay"`)

		stop()
		s.restartWithAdvisedLoops(f)
		for range 4 {
			s.reread(1)
		}
		s.cured(f)
	})
}

// mountVolume puts node 1 on a modelled volume.
func (s stage) mountVolume() *volume.Volume {
	v, err := volume.Mount(filepath.Join(s.T.TempDir(), "volume"))
	s.Check(err)
	s.T.Cleanup(func() { s.Check(v.Close()) })
	s.Nodes[0].DataDir = filepath.Join(v.Dir, "data")
	return v
}

func TestSaturatedDisk(t *testing.T) {
	run(t, func(s stage) {
		v := s.mountVolume()
		s.start("--partitions 3")
		s.Check(v.Limit(volume.Speed{BytesPerSecond: 12e6, IOPS: 3000}))
		s.produce(load{rate: 2000, bytes: 10_000})
		f := s.named(diagnosis.SaturatedDisk, `"shop"`)
		s.Check(v.Limit(volume.Typical()))
		s.cured(f)
	})
}

func TestSlowFsync(t *testing.T) {
	run(t, func(s stage) {
		v := s.mountVolume()
		s.start("--partitions 6 --config flush.messages=1")
		s.Check(v.Limit(volume.Speed{BytesPerSecond: 125e6, IOPS: 50}))
		s.produce(load{rate: 500, bytes: 200})
		f := s.named(diagnosis.SlowFsync, "node 1")
		if !strings.Contains(f.Advice, "flush.messages=1 from topic orders") {
			t.Error("the topic is not named")
		}
		s.Check(v.Limit(volume.Typical()))
		s.cured(f)
	})
}

func TestSlowFsyncOfAFollower(t *testing.T) {
	run(t, func(s stage) {
		v := s.mountVolume()
		s.StartAll()
		s.createOn("orders", 2, map[string]string{"flush.messages": "1"}, 2, 1, 3)
		s.Check(v.Limit(volume.Speed{BytesPerSecond: 125e6, IOPS: 50}))
		s.produce(load{rate: 800, bytes: 200})
		f := s.named(diagnosis.SlowFsync, "node 1")
		if !strings.Contains(f.Advice, "lower write latency") || !strings.Contains(f.Advice, "from topic orders") {
			t.Errorf("want less latency and the topic, got %q", f.Advice)
		}
		s.Check(v.Limit(volume.Typical()))
		s.cured(f)
	})
}

func TestColdReads(t *testing.T) {
	run(t, func(s stage) {
		v := s.mountVolume()
		s.start("--partitions 6")
		s.fillArchive(nil, 4000, kgo.Record{Value: make([]byte, 100_000)})
		s.Check(v.Chill())
		s.Check(v.Limit(volume.Speed{BytesPerSecond: 20e6, IOPS: 3000}))
		s.produce(light)
		s.consume("billing", "orders")
		s.consume("replay", "archive")
		f := s.named(diagnosis.ColdReads, `"replay"`)
		s.paste(f.Commands...)
		s.cured(f)
	})
}

func TestColdReadsUnderADefaultClientID(t *testing.T) {
	run(t, func(s stage) {
		v := s.mountVolume()
		s.start("--partitions 6")
		s.fillArchive(nil, 4000, kgo.Record{Value: make([]byte, 100_000)})
		s.Check(v.Chill())
		s.Check(v.Limit(volume.Speed{BytesPerSecond: 20e6, IOPS: 3000}))
		s.produce(light)
		s.consume("rdkafka", "orders")
		s.consume("rdkafka", "archive")
		if f := s.named(diagnosis.ColdReads, `"rdkafka"`); len(f.Commands) > 0 {
			t.Errorf("%q would stall the live consumer too", f.Commands)
		}
	})
}

func TestSlowLink(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.Exec("sh", "-c", "tc qdisc add dev node3 root tbf rate 14mbit burst 16k latency 500ms")
		s.produce(light)
		f := s.named(diagnosis.SlowFollower, "Node 3 holds up")
		s.Exec("sh", "-c", "tc qdisc del dev node3 root")
		s.cured(f)
	})
}

// losePackets drops 8 % of the packets between two nodes.
func (s stage) losePackets(a, b *brokertest.Node) {
	const drop = "numgen random mod 100 < 8 drop"
	s.Filter(a, b, drop)
	s.Filter(b, a, drop)
}

func TestPacketLoss(t *testing.T) {
	run(t, func(s stage) {
		s.Need(s.AddFirewalls())
		s.start("--partitions 6")
		s.produce(light)
		s.losePackets(s.Nodes[2], s.Nodes[0])
		s.named(diagnosis.SlowFollower, "The link between node 1 and node 3 holds up")

		s.losePackets(s.Nodes[2], s.Nodes[1])
		for i := range 8 {
			for _, f := range s.diagnose(s.Nodes[1], fmt.Sprint("lossy", i)).of(diagnosis.SlowFollower) {
				if !slices.Contains(f.Nodes, 3) {
					t.Errorf("a healthy node is blamed: %s", f.Text)
				}
			}
		}
		f := s.named(diagnosis.SlowFollower, "Node 3 holds up")
		s.Heal()
		s.cured(f)
	})
}

func TestHotPartition(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		skewed := medium
		skewed.hotKey = true
		stop := s.produce(skewed)
		f := s.named(diagnosis.HotPartition, `"shop"`)
		stop()
		s.produce(medium)
		s.cured(f)
	})
}

func TestUnevenLeaders(t *testing.T) {
	run(t, func(s stage) {
		s.StartAll()
		s.createOn("orders", 6, nil, 1, 2, 3)
		s.produce(medium)
		f := s.named(diagnosis.UnevenLeaders, "Node 1 leads")
		s.paste(f.Commands...)
		s.cured(f)
	})
}

func TestTinyBatches(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 96")
		small := load{rate: 10_000, bytes: 200}
		stop := s.produce(small, kgo.ProducerLinger(5*time.Millisecond))
		f := s.named(diagnosis.TinyBatches, `"shop"`)
		stop()
		s.produce(small, kgo.ProducerLinger(time.Duration(s.advised(f, "linger.ms"))*time.Millisecond),
			kgo.ProducerBatchMaxBytes(int32(s.advised(f, "batch.size"))))
		s.cured(f)
	})
}

func TestConnectionForEachRecord(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		stop := s.repeat(10*time.Millisecond, func(ctx context.Context) {
			client := s.client("shop", kgo.ProducerLinger(0))
			defer client.Close()
			client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 1000)))
		})
		f := s.named(diagnosis.ConnectionChurn, `"shop"`)
		stop()
		s.produce(load{rate: 100, bytes: 1000})
		s.cured(f)
	})
}

func TestDiscardedCompression(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6 --config compression.type=uncompressed")
		s.produce(medium, kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		s.consume("billing", "orders")
		others := s.startInnocents()
		f := s.named(diagnosis.DiscardedCompression, `"shop"`)
		if !strings.Contains(f.Advice, diagnosis.CodecWarning) || !strings.Contains(f.Advice, `"billing"`) {
			t.Errorf("want a warning that names the consumer, got %q", f.Advice)
		}
		s.paste(f.Commands...)
		others.curedHarmlessly(f)
	})
}
