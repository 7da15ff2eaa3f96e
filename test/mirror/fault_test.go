package mirror

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// progresses waits until the copy of each partition has grown.
func (p *pair) progresses(name string) {
	p.t.Helper()
	before := p.dst.ends(name)
	await(p.t, "the copy grows", func() error {
		for i, end := range p.dst.ends(name) {
			if end <= before[i] {
				return fmt.Errorf("partition %d is at %d; states %v", i, end, p.states())
			}
		}
		return nil
	})
}

func TestX08SourceFails(t *testing.T) {
	exclusive(t)
	clustered(t)
	p := newPair(newSource(t, 3), 1)
	name := p.topic("t", 3, "flush.messages=1")
	p.start()
	stop := p.src.load([]string{name}, 3)
	p.progresses(name)
	if len(p.src.addrs) > 1 {
		_, partition, _ := p.src.partition(name, 0)
		p.src.kill(int(partition.Leader - 1))
		p.progresses(name)
		p.src.revive()
	}
	p.src.killAll()
	p.eventually(1, "lag of 3 partitions is not known.*FAULT: .*do not follow.*FAULT: .*3 of 3 partitions are held up", "status", "--check")
	time.Sleep(time.Duration(bt.Number(t, "MILLRACE_TEST_OUTAGE_SECONDS", 0)) * time.Second)
	p.src.revive()
	p.progresses(name)
	stop()
	p.same(name)
	p.eventually(0, "no lag", "status", "--check")
}

func TestX08OneFaultForAllTopics(t *testing.T) {
	ownSource(t)
	p, name := single(t, 2)
	other := p.topic("u", 1)
	p.start()
	p.src.kill(0)
	p.eventually(1, "FAULT: 3 partitions are held up, of topics "+name+", "+other+"; [^\n]*\n$", "status", "--check")
}

func TestX09KillsOnBothSides(t *testing.T) {
	exclusive(t)
	clustered(t)
	p := newPair(newSource(t, 1), 3)
	name := p.topic("t", 3)
	p.start()
	stop := p.src.load([]string{name}, 3)
	for i := range bt.Number(t, "MILLRACE_TEST_KILLS", 3) {
		p.progresses(name)
		_, partition, _ := p.dst.partition(name, rand.Int32N(3))
		if i%2 == 1 {
			partition.Leader = p.dst.cluster.Controller(t, p.dst.cluster.Nodes[0]).ID
		}
		p.dst.kill(int(partition.Leader - 1))
		if i%10 == 2 {
			p.src.kill(rand.IntN(len(p.src.addrs)))
			p.src.revive()
		}
		if i%3 == 0 { // otherwise it is back before another leads
			p.progresses(name)
		}
		p.dst.revive()
	}
	stop()
	p.same(name)
	p.eventually(0, "verified", "status", "--verify", "--check")
	p.eventually(0, "the mirror has ended", "promote", "--all")
	p.awaitStates("promoted")
	p.dst.produce(name, 0, "own")
}

func TestX10UncleanElection(t *testing.T) {
	exclusive(t)
	if len(kafka) == 1 {
		t.Skip("needs three nodes")
	}
	clustered(t)
	p := newPair(newSource(t, 3), 1)
	name, other := p.prefix+"t", p.topic("u", 1)
	spec := bt.NewTopicSpec(name, -1, map[string]string{"min.insync.replicas": "1"})
	spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
	await(t, "create "+name, func() error {
		_, _ = bt.CreateTopicsRequest(false, spec).RequestWith(p.src.ctx(), p.src.client) // refused without a controller, or if it exists
		described, _, err := p.src.describe(name)
		if err != nil {
			return err
		}
		return equal(len(described.Partitions[0].ISR), 2)
	})
	p.src.produce(name, 0, "a", "b")
	p.start()
	p.caughtUp(name)
	p.src.kill(1)
	p.src.produce(name, 0, "only", "here")
	p.caughtUp(name)
	p.src.kill(0)
	p.src.spawn(1)
	await(t, "an unclean election", func() error {
		_, _ = p.src.admin.ElectLeaders(p.src.ctx(), kadm.ElectLiveReplica, kadm.TopicsSet{name: {0: {}}}) // refused until node 1 is fenced
		described, _, err := p.src.describe(name)
		if err != nil {
			return err
		}
		return equal(described.Partitions[0].Leader, 2)
	})
	p.src.revive()
	p.src.produce(name, 0, "c", "d", "e")
	p.awaitStates("stopped", "following")
	p.want(1, `FAULT: topic \S+t: stopped: partition 0: the source's log diverges from the copy.* offset 2\b`, "status", "--check")
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[a b only here]"))
	p.want(1, "not verified: .*partition 0: the records at offset 2 differ", "status", "--verify")
	p.src.produce(other, 0, "goes on")
	p.same(other)
	p.want(1, "is stopped.*--force", "promote", "--all")
	p.want(0, "promoted", "promote", name, "--force")
	p.dst.produce(name, 0, "own")
}

// A source that is restored from a backup reuses the same leader epochs, so only its records reveal the restore.
func TestX10SourceIsRestored(t *testing.T) {
	ownSource(t)
	p, shorter := single(t, 1)
	rewritten, dir := p.topic("u", 1), p.src.brokers[0].DataDir
	p.src.brokers[0].Stop(t)
	must(t, exec.Command("cp", "-a", dir, dir+".backup").Run())
	p.src.revive()
	p.src.produce(shorter, 0, "a")
	p.src.produce(rewritten, 0, "a")
	p.start()
	p.caughtUp(shorter, rewritten)
	p.dst.kill(0)
	p.src.kill(0)
	must(t, os.RemoveAll(dir), os.Rename(dir+".backup", dir))
	p.src.revive()
	p.src.produce(rewritten, 0, "b", "c")
	p.dst.revive()
	p.awaitStates("stopped", "stopped")
	p.want(1, "ends at offset 0, and the copy at 1.*diverges from the copy at offset 0", "status", "--check")
	must(t, equal(valuesOf(p.dst.read(shorter, 0, false)), "[a]"), equal(valuesOf(p.dst.read(rewritten, 0, false)), "[a]"))

	p.src.produce(p.topic("v", 1), 0, "healthy")
	p.caughtUp(p.prefix + "v")
	p.want(0, "promoted", "promote", shorter, rewritten, "--force")
	p.want(0, "verified: 1 record in 1 topic.*left out: 2 topics", "status", "--verify")
	p.eventually(1, "FAULT: .*the forced promotion left behind.*offsets 1 to 1 of partition 0", "status", "--check")
}

func TestX11SourceTopicDeleted(t *testing.T) {
	parallel(t)
	p, deleted := single(t, 1)
	remade := p.topic("u", 1)
	p.src.produce(deleted, 0, "old")
	p.src.produce(remade, 0, "old")
	p.start()
	p.caughtUp(deleted, remade)
	p.dst.kill(0)
	gone, err := p.src.admin.DeleteTopics(p.src.ctx(), deleted, remade)
	must(t, err, gone.Error())
	p.src.client.PurgeTopicsFromClient(remade)
	p.src.create(remade, 1)
	p.src.produce(remade, 0, "new", "newer")
	p.dst.revive()
	p.awaitStates("stopped", "stopped")
	p.want(1, "was deleted on the source.*was deleted and created again", "status", "--check")
	must(t, equal(valuesOf(p.dst.read(deleted, 0, false)), "[old]"), equal(valuesOf(p.dst.read(remade, 0, false)), "[old]"))

	for range 2 { // the second time under an id that this cluster has had
		_, err = p.dst.admin.DeleteTopic(p.dst.ctx(), remade)
		must(t, err)
		p.dst.client.PurgeTopicsFromClient(remade)
		p.same(remade)
	}
	_, err = p.dst.admin.DeleteTopics(p.dst.ctx(), deleted, remade)
	must(t, err)
	p.want(0, ": ended", "status")
}

// Before Kafka 3.1 a Fetch identifies topics by name, so a response does not reveal that a topic was recreated.
func TestX11SourceWithoutFetchByID(t *testing.T) {
	ownSource(t)
	src, x := proxiedSource(t)
	p := newPair(src, 1)
	name, versions := p.topic("t", 1), bt.Dial(t, src.addrs[0]).Versions()
	var capped atomic.Bool
	x.onResponse.Store(new(func(frame []byte) {
		for key, most := range map[kmsg.Key]byte{kmsg.Fetch: 12, kmsg.OffsetFetch: 7, kmsg.ListGroups: 4, kmsg.ListOffsets: 6} {
			v := versions[key.Int16()]
			if i := bytes.Index(frame, []byte{0, byte(key), 0, byte(v[0]), 0, byte(v[1]), 0, 0, byte(key + 1)}); i >= 0 { // in ApiVersions
				frame[i+5] = most
				capped.Store(capped.Load() || key == kmsg.Fetch)
			}
		}
	}))
	p.src.produce(name, 0, "old")
	p.src.commit("g", name, 0, 1)
	p.start()
	p.same(name)
	await(t, "the offset", func() error { return equal(p.dst.committed("g", name, 0), "1 m1") })
	held, release := make(chan struct{}), make(chan struct{})
	x.before(kmsg.Fetch, always, func() { close(held); <-release })
	<-held
	_, err := p.src.admin.DeleteTopic(p.src.ctx(), name)
	must(t, err, equal(capped.Load(), true))
	p.src.connect().create(name, 1)
	p.src.produce(name, 0, "new", "newer")
	close(release)
	p.awaitStates("stopped")
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[old]"))
}

func TestX12RetentionOvertakes(t *testing.T) {
	parallel(t)
	p, name := single(t, 1)
	open := p.src.begin(name, "in a transaction")
	p.start()
	p.caughtUp(name)
	p.dst.kill(0)
	must(t, open.EndTransaction(p.src.ctx(), kgo.TryCommit))
	await(t, "the marker", func() error { return equal(p.src.ends(name), "[2]") })
	p.src.produce(name, 0, numbered("v", 10)...)
	must(t, p.src.deleteRecords(name, 9))
	p.dst.revive()
	p.same(name) // so the transaction whose marker was missed blocks no reader
	p.want(1, "following.*FAULT: .*missed.*offsets 1 to 8 of partition 0; `millrace mirror acknowledge "+name, "status", "--check")
	bt.Want(t, "the metric", p.dst.brokers[0].Metric(t, "millrace_mirror_missed_records"), 8)
	p.want(1, `there is no mirror topic "nothing"`, "acknowledge", name, "nothing")
	p.want(0, "offsets 1 to 8 of partition 0\nacknowledged 1 fault", "acknowledge", name)
	p.want(0, "following", "status", "--check")
	bt.Want(t, "the metric", p.dst.brokers[0].Metric(t, "millrace_mirror_missed_records"), 0)
	p.want(0, "note: .*missed.*promoted", "promote", name)
}

func TestX25DisasterRecovery(t *testing.T) {
	exclusive(t)
	clustered(t)
	p := newPair(newSource(t, 3), 3)
	name := p.topic("t", 3, "flush.messages=1")
	p.start()
	stop := p.src.load([]string{name}, 3)
	p.progresses(name)
	p.src.commit(name, name, 0, 1)
	await(t, "the offset", func() error { return equal(p.dst.committed(name, name, 0), "1 m1") })
	p.src.killAll()
	p.eventually(0, "the mirror has ended", "promote", "--all", "--force")
	p.awaitStates("promoted")
	copied := make([][]string, 3)
	for i := range copied {
		copied[i] = lines(p.dst.read(name, int32(i), false))
	}
	p.dst.produce(name, 0, "own")
	group := p.dst.newClient(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name))
	offsets := map[int64]bool{} // a member that has to join again reads some twice
	for ctx, done := p.dst.ctx(), false; !done; {
		fetches := group.PollFetches(ctx)
		must(t, ctx.Err())
		for r := range fetches.RecordsAll() {
			done = done || string(r.Value) == "own"
			if r.Partition == 0 {
				offsets[r.Offset] = true
			}
		}
	}
	must(t, equal(offsets[0], false), equal(len(offsets), len(copied[0])))
	p.src.revive()
	stop()
	for i := range copied {
		await(t, "the copy is a prefix", func() error {
			all := lines(p.src.read(name, int32(i), false))
			return sameLines(copied[i], all[:min(len(copied[i]), len(all))])
		})
	}
}

func TestX28BadBatchStopsItsTopic(t *testing.T) {
	ownSource(t)
	src, x := proxiedSource(t)
	p := newPair(src, 1)
	names := []string{p.topic("crc", 1), p.topic("good", 1), p.topic("magic", 1)}
	x.onResponse.Store(new(func(frame []byte) {
		const magicAt, valueAt = 16, 67
		if i := bytes.Index(frame, []byte("value 0")); i >= 0 {
			frame[i]++
		}
		if i := bytes.Index(frame, []byte("value 2")); i >= 0 {
			frame[i-valueAt+magicAt] = 1
		}
	}))
	for i, name := range names {
		p.src.produce(name, 0, "first")
		p.src.produce(name, 0, fmt.Sprint("value ", i))
		p.src.produce(name, 0, "last")
	}
	p.start()
	p.awaitStates("stopped", "following", "stopped")
	p.want(1, "batch at offset 1 .*checksum.*batch at offset 1 .*checksum of a message of magic 1", "status", "--check")
	p.same(names[1])
	must(t, equal(slices.Concat(p.dst.ends(names[0]), p.dst.ends(names[2])), "[1 1]"))
	p.want(0, "verified: 5 records", "status", "--verify")
}

func TestX29AnotherClusterAtTheAddress(t *testing.T) {
	ownSource(t)
	p, name := single(t, 1)
	p.src.produce(name, 0, "a")
	p.start()
	p.caughtUp(name)
	dir := p.src.brokers[0].DataDir
	p.src.kill(0)
	must(t, os.Rename(dir, dir+".aside"))
	p.src.revive()
	stranger := (&side{t: t, addrs: p.src.addrs}).connect()
	stranger.create(name, 1)
	stranger.produce(name, 0, "x", "y")
	stranger.create(p.prefix+"new", 1)
	p.eventually(1, "FAULT: topics, .*answers at the address of the source.*held up.*answers at the address of the source",
		"status", "--check")
	p.want(1, "answers at the address of the source", "promote", "--all")
	p.want(1, "would be a second source", "start", p.src.addrs[0])
	_, _, err := p.dst.describe(p.prefix + "new")
	wantError(t, "the stranger's topic", err, kerr.UnknownTopicOrPartition, "")

	p.src.kill(0)
	must(t, os.RemoveAll(dir), os.Rename(dir+".aside", dir))
	p.src.revive()
	p.src.produce(name, 0, "b")
	p.same(name)
}
