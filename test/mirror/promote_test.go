package mirror

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func (s *side) member(group, name, protocol string) *kgo.Client {
	options := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(name), kgo.DisableAutoCommit(), kgo.ClientID("moving")}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	return s.newClient(options...)
}

// consume reads n records in a group, commits and leaves. With n = 0 it commits each record, and reads up to the value "end".
type consume func(s *side, group, name, protocol string, n int) (values []string, err error)

func consumeByFranz(s *side, group, name, protocol string, n int) (values []string, err error) {
	client, ctx := s.member(group, name, protocol), s.ctx()
	defer client.Close()
	for len(values) < n || n == 0 && !slices.Contains(values, "end") {
		fetches := client.PollRecords(ctx, 1)
		if err := fetches.Err(); ctx.Err() != nil || errors.As(err, new(*kgo.ErrDataLoss)) {
			return values, err
		}
		for r := range fetches.RecordsAll() {
			values = append(values, string(r.Value))
			if n == 0 || len(values) == n {
				err = client.CommitUncommittedOffsets(ctx)
			}
		}
	}
	if n == 0 {
		return values, nil // a commit fails while the member joins again
	}
	return values, err
}

func (s *side) groupType(group string) string {
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(s.ctx(), s.client)
	must(s.t, err)
	at := slices.IndexFunc(listed.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == group })
	return strings.ToLower(listed.Groups[at].GroupType)
}

// groupsMoveWithLag has a group of each protocol read some records on the source, and the rest on the destination.
func groupsMoveWithLag(t *testing.T, consume consume) {
	p, name := single(t, 3)
	var want []string
	for i := range int32(3) {
		values := numbered(fmt.Sprint(i, "-"), 1000)
		p.src.produce(name, i, values...)
		want = append(want, values...)
	}
	p.start()
	read := map[string][]string{}
	for _, protocol := range []string{"classic", "consumer"} {
		values, err := consume(p.src, name+protocol, name, protocol, 1234)
		must(t, err)
		read[protocol] = values
		bt.Want(t, "the group's protocol", p.src.groupType(name+protocol), protocol)
	}
	p.want(0, "copied the offsets of 2 groups", "promote", "--all")
	p.dst.produce(name, 1, "own")
	want = slices.Sorted(slices.Values(append(want, "own")))
	for protocol, before := range read {
		after, err := consume(p.dst, name+protocol, name, protocol, len(want)-len(before))
		must(t, err, sameLines(slices.Sorted(slices.Values(append(before, after...))), want))
	}
}

// This case goes from the start of a mirror to its promotion, so it also runs with -short.
func TestX14LaggingGroupsMove(t *testing.T) {
	t.Parallel()
	groupsMoveWithLag(t, consumeByFranz)
}

func TestX15OwnCommitsStay(t *testing.T) {
	parallel(t)
	p, name := single(t, 2)
	other := p.topic("u", 1)
	p.src.produce(name, 0, numbered("v", 10)...)
	p.src.produce(name, 1, numbered("v", 10)...)
	p.src.commit(name, name, 0, 1)
	p.src.commit(name, name, 1, 500)
	p.start()
	state := func(want string) {
		t.Helper()
		await(t, "offsets", func() error { return equal(p.dst.committed(name, name, 0)+", "+p.dst.committed(name, name, 1), want) })
	}
	state("1 m1, 10 m500") // never above the end
	p.dst.commit(name, name, 0, 1)
	p.dst.kill(0)
	p.dst.revive()
	p.src.produce(other, 0, "x")
	member := p.dst.member(name, other, "classic")
	must(t, member.PollFetches(p.dst.ctx()).Err()) // members on the destination do not stop the copying
	p.src.commit(name, name, 0, 7)
	p.src.commit(name, name, 1, 8)
	state("1 m1, 8 m8")
	p.want(1, "would be read twice: .*offset 1 of partition 0 here, so the source's 7 is not copied", "promote", name)
	member.Close()
	p.dst.commit(name, name, 0, 9)
	p.want(0, "note: .*offset 9 of partition 0 here.*promoted", "promote", name)
	p.src.commit(name, name, 1, 9)
	p.src.commit(name, other, 0, 1)
	await(t, "a later round", func() error { return equal(p.dst.committed(name, other, 0), "1 m1") })
	state("9 m9, 8 m8")
}

func TestX16EpochsOfTheSource(t *testing.T) {
	parallel(t)
	p, name := single(t, 1)
	p.src.produce(name, 0, "a", "b", "c")
	_, theirs, _ := p.src.partition(name, 0)
	p.start()
	p.caughtUp(name)
	c, topic := p.dst.leader(name)
	endOfEpoch := func() int64 {
		ends := c.Request(bt.EpochRequest(topic, 0, -1, theirs.LeaderEpoch), 4).(*kmsg.OffsetForLeaderEpochResponse)
		return ends.Topics[0].Partitions[0].EndOffset
	}
	_, ours, _ := p.dst.partition(name, 0)
	bt.Want(t, "the first epoch", ours.LeaderEpoch, theirs.LeaderEpoch+100_000)
	bt.Want(t, "the end of the source's epoch while it may grow", endOfEpoch(), math.MaxInt64)
	p.want(0, "promoted", "promote", name)
	p.dst.produce(name, 0, "own")
	p.dst.kill(0)
	p.dst.revive()
	c, _ = p.dst.leader(name)
	bt.Want(t, "the end of the source's epoch", endOfEpoch(), 3)
	resumeAt := kgo.NewOffset().At(2).WithEpoch(theirs.LeaderEpoch)
	consumer := p.dst.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: resumeAt}}))
	fetches := consumer.PollRecords(p.dst.ctx(), 1)
	must(t, fetches.Err())
	bt.Want(t, "the next record", string(fetches.Records()[0].Value), "c")
	for offset, diverges := range map[int64]int64{3: -1, 4: 3} { // the second has read what was never mirrored
		request := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: 1000})
		request.Topics[0].Partitions[0].LastFetchedEpoch = theirs.LeaderEpoch
		bt.Want(t, "where a Fetch diverges", c.FetchParts(request)[0].DivergingEpoch.EndOffset, diverges)
	}
}

// runningGroupIsSwitched redirects a consumer's bootstrap address, as a load balancer does.
func runningGroupIsSwitched(t *testing.T, consume consume, protocol string) {
	src, x := proxiedSource(t)
	p := newPair(src, 1, "group.initial.rebalance.delay.ms=0")
	name := p.topic("t", 1)
	p.src.kill(0) // a leader epoch above 0, which this cluster has to surpass
	p.src.revive()
	before, after := numbered("before", 20), append(numbered("after", 10), "end")
	p.src.produce(name, 0, before...)
	p.start()
	_, _, address := p.src.partition(name, 0)
	var values []string
	done := make(chan error, 1)
	go func() {
		var err error
		values, err = consume(&side{t: t, addrs: []string{address}}, name, name, protocol, 0)
		done <- err
	}()
	await(t, "the offset", func() error { return equal(strings.HasPrefix(p.dst.committed(name, name, 0), "20 "), true) })
	x.target = p.dst.addrs[0]
	close(x.switched)
	p.src.produce(name, 0, after...)
	must(t, <-done)
	must(t, sameLines(values[:len(before)], before),
		sameLines(slices.Compact(slices.Sorted(slices.Values(values[len(before):]))), slices.Sorted(slices.Values(after))))
}

func TestX16RunningGroupIsSwitched(t *testing.T) {
	ownSource(t)
	runningGroupIsSwitched(t, consumeByFranz, "classic")
	runningGroupIsSwitched(t, consumeByFranz, "consumer")
}

func TestX17X18ProducersMove(t *testing.T) {
	parallel(t)
	p, name := single(t, 1)
	bt.Dial(t, p.dst.addrs[0]).ProducerID() // the node now holds a block of low ids
	id, epoch, err := p.src.newClient().ProducerID(p.src.ctx())
	must(t, err)
	batch := bt.BatchOf("a", "b").Idempotent(id, epoch, 0)
	p.src.produce(name, 0, "first")
	c, topic := p.src.leader(name)
	c.MustProduce(topic, 0, batch)
	p.start()
	p.want(0, "promoted", "promote", name)

	c, topic = p.dst.leader(name)
	bt.Want(t, "the offset of the repeated batch", c.MustProduce(topic, 0, batch), 1)
	bt.Want(t, "the offset of the next", c.MustProduce(topic, 0, bt.BatchOf("c").Idempotent(id, epoch, 2)), 3)
	id, epoch = c.ProducerID()
	bt.Want(t, fmt.Sprint("producer id ", id, " is beyond the source's"), id >= 1<<48, true)
	c.MustProduce(topic, 0, bt.BatchOf("d", "e").Idempotent(id, epoch, 0))
	must(t, equal(valuesOf(p.dst.read(name, 0, false)), "[first a b c d e]"))
}

// In a cluster the MQTT server appends under producer ids of its own, which it has taken before the mirror began.
func TestX17MQTTProducerIDs(t *testing.T) {
	ownSource(t)
	clustered(t)
	p := newPair(newSource(t, 1), 3, "millrace.mqtt.listeners=mqtt://127.0.0.1:0")
	name := p.topic("t", 1)
	connect := func(will *packet.Publish) *bt.MQTT {
		m := bt.DialMQTT(t, p.dst.brokers[0].MQTTAddr(t, "mqtt"), packet.V5)
		m.Send(bt.MQTTConnect(packet.Connect{
			Version:    packet.V5,
			ClientID:   []byte(bt.FreshName("c")),
			CleanStart: true,
			Will:       will,
		})).Expect("20 0000*")
		return m
	}
	connect(nil).Disconnect()
	p.start()
	p.eventually(0, "promoted", "promote", name)
	p.awaitStates("promoted")
	connect(nil).Publish(packet.Publish{Name: []byte("$kafka/" + name), QoS: 1, ID: 1, Payload: []byte("message")})
	connect(&packet.Publish{Name: []byte("$kafka/" + name), Payload: []byte("will")}).Disconnect(4) // with the will
	await(t, "the will", func() error { return equal(valuesOf(p.dst.read(name, 0, false)), "[message will]") })
	c, topic := p.dst.leader(name)
	for offset := range int64(2) {
		batches := c.Batches(topic, 0, offset)
		id := batches[slices.IndexFunc(batches, func(b *bt.Batch) bool { return b.BaseOffset == offset })].ProducerID
		bt.Want(t, fmt.Sprint("producer id ", id, " at offset ", offset, " is beyond the source's"), id >= 1<<48, true)
	}
}

func TestX19PromotionIsRefused(t *testing.T) {
	parallel(t)
	p, quiet := single(t, 1)
	name := p.topic("u", 1)
	p.start()
	refused := func(pattern string) {
		t.Helper()
		p.want(1, pattern, "promote", "--all")
		must(t, equal(p.states(), "[following following]"))
	}
	open := p.src.begin(name, "open")
	refused("partition 0 of topic " + name + " has an open transaction on the source, from offset 0")
	must(t, open.EndTransaction(p.src.ctx(), kgo.TryCommit))
	await(t, "the marker", func() error { return equal(p.src.ends(name), "[2]") })
	for _, protocol := range []string{"classic", "consumer"} {
		member := p.src.member(name+protocol, name, protocol)
		must(t, member.PollFetches(p.src.ctx()).Err())
		refused(`group "` + name + protocol + `" has members on the source that read topic ` + name)
		member.Close()
	}
	stop := p.src.load([]string{name}, 1)
	p.eventually(1, "partition 0 of topic "+name+" has a writer on the source", "promote", "--all", "--dry-run")
	p.want(1, `there is no mirror topic "nothing"`, "promote", quiet, "nothing")
	p.want(0, "promoted "+quiet, "promote", quiet) // topics may go in groups
	stop()
	must(t, equal(p.states(), "[promoted following]"))
	p.same(name)
}

func TestX20Fence(t *testing.T) {
	parallel(t)
	p := guardedPair(t)
	names := []string{p.topic("acl", 1), p.topic("default", 1), p.topic("limit", 1, "max.message.bytes=500000")}
	p.src.allow("User:ANONYMOUS", names[0])
	limit := p.src.config(names[1], "max.message.bytes")
	p.start()
	failures, acknowledged := make([]chan error, 3), make([][]string, 3)
	for i, name := range names {
		client := p.src.newClient(kgo.DisableIdempotentWrite())
		failures[i] = make(chan error, 1)
		go func() {
			for n := 0; ; n++ {
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: name, Value: fmt.Append(nil, n)}).FirstErr(); err != nil {
					failures[i] <- err
					return
				}
				acknowledged[i] = append(acknowledged[i], fmt.Sprint(n))
				time.Sleep(10 * time.Millisecond)
			}
		}()
	}
	p.want(0, "would promote", "promote", "--all", "--fence", "--dry-run")
	must(t, equal(p.src.config(names[2], "max.message.bytes"), 500000))
	out := p.want(0, "The source is fenced", "promote", "--all", "--fence")
	for i, code := range []error{kerr.TopicAuthorizationFailed, kerr.MessageTooLarge, kerr.MessageTooLarge} {
		wantError(t, "the writer of "+names[i], <-failures[i], code, "")
		p.dst.produce(names[i], 0, "own")
		must(t, sameLines(valuesOf(p.dst.read(names[i], 0, false)), append(acknowledged[i], "own")))
	}
	must(t, equal(p.dst.rules(names[0]), "ALLOW User:ANONYMOUS"), equal(p.dst.config(names[2], "max.message.bytes"), 500000))

	undo := exec.Command("sh", "-ec", strings.Join(regexp.MustCompile(`(?m)^  millrace .*`).FindAllString(out, -1), "\n"))
	bin := t.TempDir()
	must(t, os.Symlink(millrace(t).Path, filepath.Join(bin, "millrace")))
	undo.Env = []string{"PATH=" + bin}
	if text, err := undo.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", undo, err, text)
	}
	await(t, "the source is as it was", func() error {
		return equal([]string{
			p.src.rules(names[0]),
			p.src.config(names[1], "max.message.bytes"),
			p.src.config(names[2], "max.message.bytes"),
		},
			[]string{"ALLOW User:ANONYMOUS", limit, "500000"})
	})
	p.want(0, "The source is fenced", "promote", "--all", "--fence")
	await(t, "the fence is back", func() error { return equal(p.src.config(names[2], "max.message.bytes"), 0) })
}

func TestX20FencedTopicIsCopiedAgain(t *testing.T) {
	parallel(t)
	p, name := single(t, 1, "max.message.bytes=500000")
	gone := p.topic("u", 1)
	p.start()
	p.want(0, "The source is fenced", "promote", name, "--fence")
	p.want(0, "The source was fenced.*\n  millrace topic alter "+name+" --config max.message.bytes=500000 --broker", "status")
	_, err := p.dst.admin.DeleteTopic(p.dst.ctx(), name)
	must(t, err)
	p.awaitStates("following", "following")
	must(t, equal(p.src.config(name, "max.message.bytes"), 0), equal(p.dst.config(name, "max.message.bytes"), 500000))

	p.want(0, "the mirror has ended", "promote", "--all")
	_, err = p.src.admin.DeleteTopic(p.src.ctx(), gone)
	must(t, err, equal(p.dst.config(name, "max.message.bytes"), 500000))
	p.eventually(0, "verified: 0 records in 1 topic.*left out: 1 topic", "status", "--verify")
}

func (p *pair) sealed() bool { return slices.Contains(p.states(), "sealed") }

func TestX21KillAtEachStep(t *testing.T) {
	ownSource(t)
	anyTime := func(*pair) bool { return true }
	for name, step := range map[string]struct {
		key     kmsg.Key
		reached func(*pair) bool
		state   string
	}{
		"first check": {kmsg.ListOffsets, anyTime, "following"},
		"fence":       {kmsg.IncrementalAlterConfigs, anyTime, "following"},
		"fenced": {kmsg.ListOffsets, func(p *pair) bool {
			return p.src.config(p.prefix+"a", "max.message.bytes") == "0"
		}, "following"},
		"sealed": {kmsg.ListOffsets, (*pair).sealed, "sealed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, x, names := proxiedPair(t)
			seen := make(chan []string, 1)
			x.before(step.key, func() bool { return step.reached(p) }, func() {
				states := p.states()
				p.dst.kill(0)
				seen <- states
			})
			p.want(1, "the outcome is not known", "promote", "--all", "--fence")
			must(t, equal(<-seen, []string{step.state, step.state}))
			p.dst.revive()
			p.awaitStates("following", "following")
			p.want(0, "promoted.*promoted.*--config max.message.bytes=500000.*--delete-config", "promote", "--all", "--fence")
			p.dst.kill(0)
			p.dst.revive()
			p.want(0, "the mirror has ended.*--config max.message.bytes=500000", "promote", "--all", "--fence")
			must(t, equal(p.dst.committed("g", names[0], 0), "1 m1"))
			p.dst.produce(names[1], 0, "own")
		})
	}
}

func proxiedPair(t *testing.T) (*pair, *proxy, []string) {
	src, x := proxiedSource(t)
	p := newPair(src, 1)
	names := []string{p.topic("a", 1, "max.message.bytes=500000"), p.topic("b", 1)}
	p.src.produce(names[0], 0, "a")
	p.src.commit("g", names[0], 0, 1)
	p.start()
	p.caughtUp(names...)
	return p, x, names
}

func TestX21WriteWhileSealed(t *testing.T) {
	ownSource(t)
	p, x, names := proxiedPair(t)
	x.before(kmsg.ListOffsets, p.sealed, func() {
		p.src.client.ProduceSync(t.Context(), &kgo.Record{Topic: names[1], Value: []byte("late")})
	})
	p.want(1, "has a writer on the source, where its end moved from offset 0 to 1", "promote", "--all")
	p.awaitStates("following", "following")
	p.same(names...)
}

// The fence would block the transaction's marker, so it is lifted, even if an earlier attempt set it.
func TestX21TransactionBeginsBeforeTheFence(t *testing.T) {
	ownSource(t)
	for _, crash := range []bool{false, true} {
		p, x, names := proxiedPair(t)
		late := p.src.newClient(kgo.TransactionalID("late"), kgo.TransactionTimeout(10*time.Minute))
		must(t, late.BeginTransaction())
		killed := make(chan struct{})
		x.before(kmsg.IncrementalAlterConfigs, always, func() {
			late.ProduceSync(t.Context(), &kgo.Record{Topic: names[0], Value: []byte("late")})
			if crash {
				p.dst.kill(0)
				close(killed)
			}
		})
		if crash {
			p.want(1, "the outcome is not known", "promote", "--all", "--fence")
			<-killed
			await(t, "the fence", func() error { return equal(p.src.config(names[0], "max.message.bytes"), 0) })
			p.dst.revive()
			p.want(1, "an open transaction", "promote", "--all", "--fence", "--dry-run")
		}
		p.want(1, "an open transaction.*max.message.bytes is restored", "promote", "--all", "--fence")
		must(t, equal(p.src.config(names[0], "max.message.bytes"), 500000), late.EndTransaction(p.src.ctx(), kgo.TryCommit))
		p.same(names...)
	}
}

func TestX21ControllerIsKilled(t *testing.T) {
	parallel(t)
	clustered(t)
	p := newPair(newSource(t, 1), 3)
	p.start()
	for round := range bt.Number(t, "MILLRACE_TEST_KILLS", 1)/10 + 1 {
		names := []string{p.topic(fmt.Sprintf("%03da", round), 3), p.topic(fmt.Sprintf("%03db", round), 3)}
		p.src.produce(names[0], 1, "a")
		p.caughtUp(names...)
		controller := p.dst.cluster.Controller(t, p.dst.cluster.Nodes[0])
		first := p.command(append([]string{"promote"}, names...)...)
		must(t, first.Start())
		time.Sleep(2*time.Second + rand.N(200*time.Millisecond)) // about when it seals
		controller.End()
		err := first.Wait()
		p.dst.revive()
		if states := strings.Join(p.states(), " "); strings.Count(states, "promoted")%2 == 1 {
			t.Fatalf("the states are %v after %v", states, err)
		}
		if err != nil {
			p.eventually(0, "promoted", append([]string{"promote"}, names...)...)
		}
		p.awaitStates(slices.Repeat([]string{"promoted"}, 2*int(round)+2)...)
		p.same(names...)
		p.dst.produce(names[1], 2, "own")
	}
}

func TestX22StrayWrites(t *testing.T) {
	parallel(t)
	p, name := single(t, 2)
	p.src.produce(name, 1, "a")
	p.start()
	p.want(0, "the mirror has ended", "promote", "--all")
	p.dst.produce(name, 1, "own")
	p.want(0, "ended.*promoted.*verified: 1 record ", "status", "--check", "--verify")
	p.dst.kill(0)
	p.dst.revive()
	p.src.produce(name, 1, "stray", "too")
	p.eventually(1, "FAULT: .*stray writes.*offsets 1 to 2 of partition 1", "status", "--check")
	bt.Want(t, "the metric", p.dst.brokers[0].Metric(t, "millrace_mirror_stray_records"), 2)
	must(t, equal(valuesOf(p.dst.read(name, 1, false)), "[a own]"))

	p.want(0, "acknowledged 1 fault", "acknowledge", "--all")
	p.want(0, "ended", "status", "--check")
	p.src.produce(name, 1, "later")
	p.eventually(1, "FAULT: .*stray writes.*offsets 3 to 3 of partition 1", "status", "--check")
	bt.Want(t, "the metric", p.dst.brokers[0].Metric(t, "millrace_mirror_stray_records"), 1)
}

func TestX23ForceWithOpenTransaction(t *testing.T) {
	exclusive(t)
	p, name := single(t, 1)
	p.src.begin(name, "open")
	p.src.produce(name, 0, "behind")
	p.start()
	p.caughtUp(name)
	p.dst.commit(name, name, 0, 50) // by a consumer that had read further on the source
	p.src.killAll()
	p.want(1, "if the source is gone, --force", "promote", "--all")
	p.want(0, "would promote", "promote", "--all", "--force", "--dry-run")
	must(t, equal(p.states(), "[following]"))
	p.want(0, "which --force aborts.*promoted .*last known lag 0", "promote", "--all", "--force")
	p.dst.produce(name, 0, "own")
	must(t, equal(valuesOf(p.dst.read(name, 0, true)), "[behind own]"), equal(p.dst.committed(name, name, 0), "2 m50"))
	p.want(0, "ended", "status", "--check")
}
