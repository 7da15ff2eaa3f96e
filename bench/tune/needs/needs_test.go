package needs

import (
	"fmt"
	"math"
	"testing"
)

const day = 86400

func usual() (Load, Costs) {
	return Load{Rate: 12_000, RetentionSeconds: 7 * day, Nodes: 3, Replicas: 3, Partitions: 12, Groups: 2}, Costs{
		Bytes: Bytes{Record: 400, Batches: 90, FromProducer: 95, ToFollower: 105, ToFollowerCompressed: 60, ToConsumer: 98, Written: 110,
			Young: 100, AtRest: 20},
		CPU: CPU{Live: 30, Compression: 5}, IdleCores: 0.01,
		Log: Log{SegmentBytes: 1e9, SegmentSeconds: 7 * day, CompressAfterSeconds: 300, DeleteDelaySeconds: 60},
	}
}

func want(t *testing.T, what string, got, want float64) {
	t.Helper()
	if math.Abs(got-want) > 1e-6*want {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func TestThreeNodes(t *testing.T) {
	l, c := usual()
	n := Compute(l, c, Resources{})

	// A partition takes 100 kB/s, so a segment lasts 10,000 s. Its newest 375 s are young, and 75 s of them are preallocated again.
	const kept = 7*day + 10_000 + 360
	want(t, "the disk", n.Node.DiskBytes, 12*(100e3*(375+75)+20e3*(kept-375)))
	want(t, "the young bytes", n.YoungBytes, 12*100e3*375)
	want(t, "the volume", n.Node.Volume, 12_000*(110+20))
	want(t, "the network in", n.Node.NetworkIn, 4000*95+8000*105)
	want(t, "the network out", n.Node.NetworkOut, 4000*(2*105+2*98))
	want(t, "the cores", n.Node.Cores, 0.01+4000*30e-6+12_000*5e-6)

	want(t, "the disk with a node lost", n.NodeLost.DiskBytes, n.Node.DiskBytes)
	want(t, "the network out with a node lost", n.NodeLost.NetworkOut, 6000*(105+2*98))
	want(t, "the cores with a node lost", n.NodeLost.Cores, 0.01+6000*30e-6+12_000*5e-6)

	want(t, "Kafka's disk", n.Kafka.DiskBytes, 12*(90e3*(7*day+360)+1e9))
	want(t, "Kafka's volume", n.Kafka.Volume, 12_000*90)
	if n.Kafka.Cores != 0 {
		t.Errorf("Kafka needs %v cores, which nobody has measured", n.Kafka.Cores)
	}
}

func TestTheOthersTakeALostNodesReplicas(t *testing.T) {
	l, c := usual()
	l.Nodes = 4
	n := Compute(l, c, Resources{})
	want(t, "the disk's growth", n.NodeLost.DiskBytes/n.Node.DiskBytes, 12.0/9)

	l.Replicas = 1
	if n := Compute(l, c, Resources{}); n.NodeLost != nil {
		t.Errorf("one replica survives a lost node: %+v", n.NodeLost)
	}
}

func TestOnePartitionHasOneLeader(t *testing.T) {
	l, c := usual()
	l.Partitions = 1
	l.Nodes = 6
	n := Compute(l, c, Resources{})
	want(t, "the volume", n.Node.Volume, 12_000*(110+20))
	want(t, "the network out", n.Node.NetworkOut, 12_000*(2*105+2*98))
}

func TestRecordsThatExpireSoonStayAsTheyAre(t *testing.T) {
	l, c := usual()
	l.RetentionSeconds = 600
	n := Compute(l, c, Resources{})
	want(t, "the disk", n.Node.DiskBytes, 12*(100e3*(600+360)+1e9+32<<20))
	want(t, "the volume", n.Node.Volume, 12_000*110)
	want(t, "the cores", n.Node.Cores, 0.01+4000*30e-6)
}

func TestBetweenZones(t *testing.T) {
	f := func(nodes, replicas int, want string) {
		t.Helper()
		l, c := usual()
		l.Nodes, l.Replicas, l.Rate = nodes, replicas, 3
		if replicas == 1 {
			c.Bytes.ToFollowerCompressed = 0
		}
		got := ""
		for _, z := range Compute(l, c, Resources{}).BetweenZones {
			got += fmt.Sprintf("%.0f/%.0f ", z.Bytes, z.KafkaBytes)
		}
		if got != want {
			t.Errorf("%d replicas on %d nodes: %s, want %s", replicas, nodes, got, want)
		}
	}
	f(3, 3, "1212/1080 820/720 942/1080 550/720 ")
	f(3, 2, "897/810 701/630 762/810 566/630 ")
	f(6, 4, "1370/1215 978/855 1032/1215 640/855 ")
	f(3, 1, "582/540 ")
	f(1, 1, "")
}

func TestOnlyKnownResourcesAreRanked(t *testing.T) {
	l, c := usual()
	has := Resources{Volume: 3.12e6, Cores: 0.4}
	got := fmt.Sprintf("%.3v %v", Compute(l, c, has).Uses, has.Unknown())
	if want := "[{cor 0.475 0.625} {vol 0.5 0.5}] [disk network]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
