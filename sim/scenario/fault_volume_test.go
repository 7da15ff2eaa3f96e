//go:build sim

package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/diskio/disktest"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	volumeStat = "/sys/dev/block/0:0/stat" // where a broker looks for the counters of the simulated disk

	volumeRequestBytes    = 256 << 10
	volumeRequestBytesMin = 4 << 10
)

// volume gives a node's disk one queue of limited bandwidth. An fsync transfers what its file has grown by.
type volume struct {
	s              *simulation
	node           *bt.Node
	bytesPerSecond int64
	coldTopic      string // its reads transfer a megabyte each; all others come from the page cache
	frozen         string // the operations on paths with this text hang, if it is set
	ended          bool

	idleAt        time.Duration
	synced        map[string]int64
	read, written int64
}

func (s *simulation) newVolume(n *bt.Node, bytesPerSecond int64) *volume {
	v := &volume{s: s, node: n, bytesPerSecond: bytesPerSecond, synced: map[string]int64{}}
	for _, path := range segmentsOf(n) {
		v.synced[path], _ = n.Disk().Size(path)
	}
	n.BeforeDiskOperation = v.before
	v.publish()
	return v
}

func (v *volume) end() {
	v.ended = true
	_ = v.node.Disk().Remove(volumeStat) // Another fault may have made the disk read-only.
}

func (v *volume) before(k disktest.Kind, path string) {
	if strings.HasPrefix(path, "/sys") {
		return
	}
	for v.frozen != "" && k != disktest.KindRead && strings.Contains(path, v.frozen) && !v.ended {
		time.Sleep(100 * time.Millisecond)
	}
	switch {
	case k == disktest.KindSync:
		size, _ := v.node.Disk().Size(path)
		grown := size - v.synced[path]
		v.synced[path] = size
		v.transfer(max(grown, volumeRequestBytesMin), &v.written)
	case k == disktest.KindRead && v.coldTopic != "" && strings.Contains(path, v.coldTopic):
		v.transfer(1<<20, &v.read)
	}
}

func (v *volume) transfer(bytes int64, count *int64) {
	for ; bytes > 0 && !v.ended; bytes -= volumeRequestBytes {
		request := min(bytes, volumeRequestBytes)
		v.idleAt = max(v.idleAt, kernel.Now()) + time.Duration(request)*time.Second/time.Duration(v.bytesPerSecond)
		time.Sleep(v.idleAt - kernel.Now())
		*count += request
		v.publish()
	}
}

// publish writes the counters as Linux shows them. If the disk has another fault, they are merely late.
func (v *volume) publish() {
	if v.ended {
		return
	}
	d := v.node.Disk()
	f, err := d.Open(volumeStat)
	if err != nil && d.MkdirAll(filepath.Dir(volumeStat)) == nil {
		f, err = d.Create(volumeStat)
	}
	if err == nil {
		_, _ = f.WriteAt(fmt.Appendf(nil, "0 0 %12d 0 0 0 %12d 0\n", v.read/512, v.written/512), 0)
		f.Close()
	}
}

func (s *simulation) volumeFaults() []fault {
	return []fault{{"busy disk", needsNode, s.busyDisk}}
}

// busyDisk gives a node a slow volume, which another program keeps busy.
func (s *simulation) busyDisk(n *bt.Node) (end func()) {
	v := s.newVolume(n, bt.Pick[int64](1, 4, 16)<<20)
	for range 1 + rand.IntN(8) {
		go v.transfer(1<<40, &v.written)
	}
	return v.end
}

// produceSteadily spreads records of 16 kB over the partitions of a topic, with acks=all, until the returned function is called.
func (s *simulation) produceSteadily(topic bt.Topic, partitions int, bytesPerSecond int64) (stop func()) {
	client, err := kgo.NewClient(append(bt.ClientOptions(), kgo.SeedBrokers(s.Addrs()...), kgo.DefaultProduceTopic(topic.Name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedBytes(16<<20))...)
	s.Check(err)
	ctx, cancel := context.WithCancel(context.Background())
	value, sent := make([]byte, 16_000), 0
	var producing sync.WaitGroup
	lab.RepeatUntilDone(ctx, &producing, time.Duration(len(value))*time.Second/time.Duration(bytesPerSecond), func() {
		sent++
		client.TryProduce(context.Background(), &kgo.Record{Partition: int32(sent % partitions), Value: value}, nil)
	})
	return func() {
		cancel()
		producing.Wait()
		client.Close()
	}
}

// newSpreadTopic makes a topic whose partitions are led by the nodes in turn.
func (s *simulation) newSpreadTopic(partitions int, configs map[string]string) bt.Topic {
	var replicas [][]int32
	for p := range partitions {
		var ids []int32
		for i := range s.Nodes {
			ids = append(ids, s.Nodes[(p+i)%len(s.Nodes)].ID)
		}
		replicas = append(replicas, ids)
	}
	return s.NewTopic(s.T, configs, replicas...)
}

// wantNeverSick checks for a while that all nodes are ready, and that none has called its disk stalled.
func (s *simulation) wantNeverSick(span time.Duration) {
	s.T.Helper()
	for began := time.Now(); time.Since(began) < span; time.Sleep(250 * time.Millisecond) {
		for _, n := range s.Nodes {
			if !n.Ready() {
				_, body := n.AskAdmin(s.T, "GET", "/readyz")
				s.T.Fatalf("node %d is not ready: %s", n.ID, body)
			}
		}
	}
	for _, n := range s.Nodes {
		if strings.Contains(n.Log(), "is stalled") {
			s.T.Errorf("node %d has called its disk stalled", n.ID)
		}
	}
}

func TestV55FollowerOnASlowVolumeCatchesUp(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		const partitions, speed, load, away = 24, 4_000_000, 1_700_000, 25 * time.Second
		s.StartAll()
		slow := bt.Pick(s.Nodes...)
		topic := s.newSpreadTopic(partitions, map[string]string{"flush.messages": "1", "min.insync.replicas": "2"})
		defer s.produceSteadily(topic, partitions, load)()
		s.kill(slow)
		time.Sleep(away)
		s.newVolume(slow, speed)
		slow.Spawn(s.T)
		began := time.Now()
		s.Await("the follower is in sync", func() bool { return s.inSyncAt(slow, topic.Name) == partitions })
		took, least := time.Since(began), away*load/(speed-load)
		s.T.Logf("in sync after %v; the volume needs %v", took, least)
		// A partition that is in sync early can hold up its producers behind the catch-up of the rest, and then stays out once.
		if took > least*3/2+lab.Probation {
			s.T.Errorf("the follower was in sync after %v, and its volume needs %v", took, least)
		}
		s.wantNeverSick(0)
	})
}

// readCold has readers fetch the start of a node's partition again and again, each time from the disk.
func (s *simulation) readCold(v *volume, topic bt.Topic, partition int32, readers int) {
	v.coldTopic = fmt.Sprintf("%x", topic.ID)
	for range readers {
		go func() {
			for conn := bt.Dial(s.T, v.node.Addr); !v.ended; time.Sleep(10 * time.Millisecond) {
				for _, path := range segmentsOf(v.node) {
					s.Check(v.node.Disk().Evict(path))
				}
				conn.Fetch(topic, partition, 0)
			}
		}()
	}
}

func TestV56CatchUpReadersOnEqualVolumesMoveNoLeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		s.StartAll()
		i := rand.IntN(len(s.Nodes))
		topic := s.newSpreadTopic(len(s.Nodes), nil)
		bt.Dial(s.T, s.Nodes[i].Addr).MustProduce(topic, int32(i), lab.OneRecord())
		c := s.startDefaultClient()
		time.Sleep(lab.Probation)
		before := s.partitionStates()
		for _, n := range s.Nodes {
			if v := s.newVolume(n, 1_000_000); n == s.Nodes[i] {
				s.readCold(v, topic, int32(i), 4)
			}
		}
		go c.watch(time.Minute)
		s.wantNeverSick(time.Minute)
		bt.Require(s.T, "the partitions' leaders, epochs and ISRs", fmt.Sprint(s.partitionStates()), fmt.Sprint(before))
	})
}

func TestV57OverloadedDisksStayReady(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		const partitions = 12
		s.StartAll()
		topic := s.newSpreadTopic(partitions, map[string]string{"flush.messages": "1"})
		for _, n := range s.Nodes {
			s.newVolume(n, 1_000_000)
		}
		defer s.produceSteadily(topic, partitions, 1_500_000)()
		s.wantNeverSick(50 * time.Second)
	})
}

func TestV58DiskThatHangsIsFailedOverAlthoughDisksAreBusy(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		sick := bt.Pick(s.Nodes...)
		p := s.NewPartition(sick)
		v := s.newVolume(sick, 4_000_000)
		if rand.IntN(2) == 0 {
			s.phase("its own reads go on")
			go v.transfer(1<<40, &v.read)
		} else {
			s.phase("its peers are busy")
			for _, n := range s.Others(sick) {
				peer := s.newVolume(n, 1_000_000)
				for range 5 {
					go peer.transfer(1<<40, &peer.written)
				}
			}
		}
		time.Sleep(lab.Probation)
		v.frozen = ".msg"
		w := lab.WireClient{T: s.T, Node: sick, Topic: p.Topic}
		s.wantWithin(lab.PauseMax, "the handover", func() {
			bt.RequireCode(s.T, "the waiting Produce", w.Produce(-1, lab.OneRecord()).ErrorCode, bt.ErrNotLeader)
			lab.WireClient{T: s.T, Node: s.Others(sick)[0], Topic: p.Topic}.AwaitLeader(s.Others(sick)[0].ID)
		})
	})
}

func TestV59StallingDiskIsNotReadyBetweenItsOperations(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.startDefaultClient()
		for _, n := range s.Nodes {
			delayData(n, 2*time.Second)
		}
		n := bt.Pick(s.Nodes...)
		s.Await("the node is not ready", func() bool { return !n.Ready() })
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(250 * time.Millisecond) {
			if n.Ready() {
				s.T.Fatalf("the node is ready again after %v", time.Since(began))
			}
		}
	})
}
