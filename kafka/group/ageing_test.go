package group

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/share"
	"millrace/kafka/group/streams"
)

// newAgeing returns a bench for groups of all kinds, on one topic of ten partitions, whose offsets last a day.
func newAgeing(t *testing.T) *bench {
	b := newBench(t)
	o := &b.c.o
	o.Topics, o.OffsetsRetention, o.OffsetsCheck, o.MembersMax = &oneTopic{partitions: 10}, 24*time.Hour, time.Hour, 10_000
	o.ConsumerConfig = func(string) consumer.Config { return consumer.DefaultConfig() }
	o.ShareConfig = func(string) share.Config { return share.Config{SessionTimeout: time.Minute, MembersMax: 100} }
	o.StreamsConfig = func(string) streams.Config { return streams.Config{SessionTimeout: time.Minute, MembersMax: 100} }
	b.restart()
	return b
}

// uuid returns a name as long as a UUID.
func uuid(n int) string { return fmt.Sprintf("%036d", n*7919%1_000_003) }

// put commits offsets for some partitions of historyTopic from outside the group, and returns their codes.
func (b *bench) put(group, metadata string, partitions ...int32) []int16 {
	return b.putAs(group, "", -1, metadata, partitions...)
}

func (b *bench) putAs(group, member string, generation int32, metadata string, partitions ...int32) (codes []int16) {
	req := &Commit{Group: group, MemberID: member, Generation: generation, Version: 9, Retention: -1}
	for _, p := range partitions {
		req.Offsets = append(req.Offsets, CommitOffset{Topic: historyTopic, Name: "t", Partition: p, Offset: 1, Metadata: metadata})
	}
	b.c.Commit(b.now, req, func(got []int16) { codes = got })
	b.apply()
	return codes
}

func (b *bench) leave(group, member string) {
	b.c.Leave(b.now, &kmsg.LeaveGroupRequest{Group: group, MemberID: member}, func(kmsg.Response) {})
	b.apply()
}

func (b *bench) consumerBeat(group, member string, epoch int32) (resp *kmsg.ConsumerGroupHeartbeatResponse) {
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: member, MemberEpoch: epoch,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	b.c.ConsumerHeartbeat(b.now, req, Client{}, func(r kmsg.Response) { resp = r.(*kmsg.ConsumerGroupHeartbeatResponse) })
	b.apply()
	return resp
}

// slices lets n slices of a sweep pass.
func (b *bench) slices(n int) {
	for range n {
		b.now.Monotonic += slicePause
		b.c.Tick(b.now)
		b.apply()
	}
}

func (b *bench) wantCodes(what string, got []int16, want ...int16) {
	b.Helper()
	if !slices.Equal(got, want) {
		b.Fatalf("%s: codes %v, want %v", what, got, want)
	}
}

func TestG27UnusedGroupsGiveWay(t *testing.T) {
	b, evicted := newAgeing(t), 0
	b.c.o.BytesMax, b.c.o.Evicted = 100_000, func() { evicted++ }
	b.put("offsets", "", 0)
	b.join("member", nil, "t")
	const groups = 1000
	for i := range groups {
		r := b.join(uuid(i), nil, "t")
		b.wantCodes("a new group", []int16{r.ErrorCode}, 0)
		b.leave(uuid(i), r.MemberID)
	}
	if used := int(b.store.Bytes()) + b.c.Bytes(); evicted == 0 || used > b.c.o.BytesMax || used < b.c.o.BytesMax*8/10 {
		t.Errorf("%d groups evicted, %d bytes used", evicted, used)
	}
	for i := range groups {
		if b.store.has(uuid(i)) != (i >= evicted) {
			t.Fatalf("%d groups were evicted, but not the oldest: see group %d", evicted, i)
		}
	}
	if !b.store.has("offsets") || !b.store.has("member") {
		t.Error("a group with offsets or members was evicted")
	}

	b.c.o.BytesMax = 1 << 30
	for i := range groups {
		b.leave(uuid(i), b.join(uuid(i), nil, "t").MemberID)
	}
	b.c.o.BytesMax = 100_000
	b.wantCodes("a new group far above the budget", b.put("new", "", 0), 0)
}

func TestG28FullBudgetRefusesOnlyGrowth(t *testing.T) {
	b, full := newAgeing(t), kerr.GroupMaxSizeReached.Code
	var logged []string
	b.c.o.BytesMax, b.c.o.OverBudget = 100_000, func(_ string, _ Client, what string) { logged = append(logged, what) }
	groups, partitions := 0, int32(1)
	for b.put(uuid(groups), "", 0)[0] == 0 {
		groups++
	}
	for b.put(uuid(0), "", partitions)[0] == 0 {
		partitions++
	}
	if want := []string{"a new group", "further offsets"}; partitions < 50 || !slices.Equal(logged, want) {
		t.Fatalf("a group that exists got %d offsets; logged %q", partitions, logged)
	}
	goesOn := func() {
		t.Helper()
		b.wantCodes("an old and a new offset", b.put(uuid(1), uuid(2), 0, 1), 0, full)
		b.wantCodes("long metadata", b.put(uuid(1), strings.Repeat("m", 4000), 0), full)
		b.wantCodes("a new classic group", []int16{b.join("new", nil, "t").ErrorCode}, full)
		if r := b.consumerBeat("new", "m", 0); r.ErrorCode != full || !strings.Contains(*r.ErrorMessage, "millrace.groups.bytes.max") {
			t.Fatalf("a new consumer group: %+v", r)
		}
		r := b.join(uuid(2), nil, "t")
		b.wantCodes("members of groups that exist", []int16{r.ErrorCode, b.consumerBeat(uuid(3), "m", 0).ErrorCode}, 0, 0)
		b.leave(uuid(2), r.MemberID)
		b.consumerBeat(uuid(3), "m", -1)
		if stored, offsets := b.store.Sizes(); stored != groups || offsets != groups+int(partitions)-1 {
			t.Fatalf("%d groups and %d offsets are left", stored, offsets)
		}
	}
	b.c.o.BytesMax -= 100
	goesOn()

	b.c.o.BytesMax = 60_000 // The state is now far larger than the budget.
	if err := b.store.Restore(snapshotOf(t, b.store)); err != nil {
		t.Fatal(err)
	}
	b.restart()
	goesOn()
	for i := range groups / 2 {
		b.c.DeleteGroup(b.now, uuid(i), func(error) {})
	}
	b.apply()
	b.wantCodes("a new group after deletions", b.put("new", "", 0), 0)
}

func TestG29DeletedTopicsAreSweptInSlices(t *testing.T) {
	b := newAgeing(t)
	const groups = 10 * sliceGroupsMax
	for i := range groups {
		b.put(uuid(i), "", 0, 1)
	}
	b.commit(uuid(0), "", -1, 'a', -1)
	b.written, b.commandMax = 0, 0
	for i := range 1000 {
		b.c.DeleteTopic(model.TopicID{0, byte(i), byte(i >> 8)})
	}
	b.slices(1)
	if b.written > 0 || b.c.review.busy {
		t.Errorf("topics without offsets cost %d bytes, or a sweep", b.written)
	}
	b.c.DeleteTopic(historyTopic)
	b.slices(3)
	b.restart()
	b.c.SweepTopics(func(id model.TopicID) bool { return id != historyTopic })
	b.slices(8)
	if stored, offsets := b.store.Sizes(); stored != 1 || offsets != 1 || b.commandMax > b.written/9 || len(b.c.groups) > blanksMax {
		t.Errorf("%d groups and %d offsets are left, %d loaded; commands of up to %d bytes, %d in all",
			stored, offsets, len(b.c.groups), b.commandMax, b.written)
	}
}

func TestG30StaticRestartWritesOneMember(t *testing.T) {
	const members = 200
	run := func(whole bool) (written int, snapshot []byte) {
		b := newAgeing(t)
		var last *kmsg.JoinGroupResponse
		join := func(i int) {
			b.c.Join(b.now, &kmsg.JoinGroupRequest{Version: 9, Group: "g", InstanceID: new(strconv.Itoa(i)), ProtocolType: "consumer",
				SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 100+b.ids)}}},
				Client{ID: uuid(b.ids)}, func(r kmsg.Response) { last = r.(*kmsg.JoinGroupResponse) })
		}
		for i := range members {
			join(i)
		}
		b.slices(1)
		b.c.Sync(b.now, &kmsg.SyncGroupRequest{Group: "g", MemberID: last.LeaderID, Generation: 1}, func(kmsg.Response) {})
		b.apply()
		view, before := b.store.View(), snapshotOf(t, b.store)
		b.written = 0
		for _, i := range []int{0, 7, 7, members - 1} {
			join(i)
			if whole {
				b.c.keep(b.c.groups["g"].(*classic))
			}
			b.apply()
			b.wantCodes("a restart", []int16{last.ErrorCode, int16(last.Generation)}, 0, 1)
			b.restart()
		}
		var viewed bytes.Buffer
		if _, err := view.WriteTo(&viewed); err != nil || !bytes.Equal(viewed.Bytes(), before) {
			t.Error("a restart has changed a view")
		}
		return b.written / 4, snapshotOf(t, b.store)
	}
	one, got := run(false)
	whole, want := run(true)
	t.Logf("a restart writes %d bytes; the whole group has %d", one, whole)
	if one > 500 || whole < 200*members || !bytes.Equal(got, want) {
		t.Error("too many bytes, or the states differ")
	}
}

func TestG31OnlyGroupsInUseAreLoaded(t *testing.T) {
	b := newAgeing(t)
	const idle, live = 300, 2 * sliceGroupsMax
	for i := range idle {
		b.put(uuid(i), "", 0)
	}
	b.consumerBeat(uuid(0), "m", 0)
	b.consumerBeat(uuid(0), "m", -1)
	for i := range live {
		b.consumerBeat("live"+strconv.Itoa(i), "m", 0)
	}
	before, states := b.c.Summaries(), b.c.Metrics().States
	if len(b.c.groups) != live || len(before) != idle+live || states[GroupState{typeClassic, "Empty"}] != idle-1 ||
		states[GroupState{typeConsumer, "Empty"}] != 1 || before[0] != (Summary{uuid(0), typeConsumer, "Empty", 0}) {
		t.Fatalf("%d groups are loaded and %d listed, first %v; states %v", len(b.c.groups), len(before), before[0], states)
	}
	b.restart()
	if len(b.c.groups) != sliceGroupsMax || !slices.Equal(b.c.Summaries(), before) {
		t.Fatalf("%d groups are loaded at once, or the list has changed", len(b.c.groups))
	}

	b.c.DeleteGroup(b.now, uuid(1), func(error) {})
	if b.c.Describe(uuid(1), 5).State != "Dead" || b.c.Describe(uuid(2), 5).State != "Empty" ||
		len(b.c.Listing().List([]string{"empty"}, nil)) != idle-1 || b.c.Metrics().States[GroupState{typeClassic, "Empty"}] != idle-2 {
		t.Fatal("a group whose deletion is in flight has come back, or another is missing")
	}

	b.restart()
	b.pass(consumer.DefaultConfig().SessionTimeout + 2*time.Second)
	if left := len(b.store.LiveIDs()); left > 0 || len(b.c.groups)+len(b.c.changing)+b.c.promised > 0 {
		t.Errorf("%d groups keep silent members, %d stay loaded", left, len(b.c.groups))
	}
}

func TestH11RetentionOfAnUnloadedGroupCountsFromItsLastMember(t *testing.T) {
	b := newAgeing(t)
	b.c.o.OffsetsRetention, b.c.o.OffsetsCheck = time.Minute, time.Second
	b.restart()
	b.commit("g", "", -1, 't', -1)
	b.consumerBeat("g", "m", 0)
	b.pass(40 * time.Second)
	b.consumerBeat("g", "m", -1)
	b.pass(58 * time.Second)
	b.kept("98 s after the commit", "g", 't', true)
	if len(b.c.groups) > 0 {
		t.Error("the group is still loaded")
	}
	b.pass(3 * time.Second)
	b.kept("a minute after the last member", "g", 't', false)
}

func TestAccountedBytesAreNearTheHeap(t *testing.T) {
	if raceEnabled || testing.Short() {
		// The race detector pads allocations, and the groups take a second to make.
		t.Skip("measures the heap")
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // What an earlier test has left in a sync.Pool goes in the second cycle.
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	f := func(name string, n, most int, add func(b *bench, id string, i int)) {
		t.Helper()
		b := newAgeing(t)
		b.c.o.NewID = func() string { b.ids++; return uuid(b.ids) }
		before := heap()
		for i := range n {
			add(b, uuid(i), i)
		}
		used, counted := (heap()-before)/n, (int(b.store.Bytes())+b.c.Bytes())/n
		counted -= len(b.store.SharePartitions(uuid(0))) * deliveryBytes(uuid(0)) // TestW65 in test/ageing measures that part.
		t.Logf("%s: %d bytes, %d counted", name, used, counted)
		if counted < used*85/100 || counted > used*140/100 || counted > most {
			t.Errorf("%s: %d bytes are counted as %d; at most %d are expected", name, used, counted, most)
		}
	}
	ten := []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	f("group with one offset", 2000, 280, func(b *bench, id string, _ int) { b.put(id, "", 0) })
	f("group with ten offsets", 2000, 650, func(b *bench, id string, _ int) { b.put(id, "", ten...) })
	f("the same with a member id as metadata", 2000, 720, func(b *bench, id string, _ int) { b.put(id, id, ten...) })
	f("offset of a large group", 20_000, 60, func(b *bench, _ string, i int) { b.put("g", "", int32(i*7919%20_000)) })
	f("classic group that is left", 2000, 420, func(b *bench, id string, _ int) { b.leave(id, b.join(id, nil, "t").MemberID) })
	f("consumer group that is left", 1000, 420, func(b *bench, id string, _ int) {
		b.consumerBeat(id, id, 0)
		b.consumerBeat(id, id, -1)
	})
	f("classic group of one", 1000, 2500, func(b *bench, id string, _ int) { b.join(id, nil, "t") })
	f("consumer group of one", 500, 9000, func(b *bench, id string, _ int) { b.consumerBeat(id, id, 0) })
	f("member of a consumer group", 300, 2000, func(b *bench, id string, _ int) { b.consumerBeat("g", id, 0) })
	shareBeat := func(b *bench, id string, epoch int32) {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: id, MemberID: id, MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}}
		b.c.ShareHeartbeat(b.now, req, Client{}, nil, func(kmsg.Response) {})
		b.apply()
	}
	f("share group of one", 500, 9000, func(b *bench, id string, _ int) { shareBeat(b, id, 0) })
	f("share group that is left", 500, 1600, func(b *bench, id string, _ int) {
		shareBeat(b, id, 0)
		shareBeat(b, id, -1)
	})
	f("streams group of one", 500, 14_000, func(b *bench, id string, _ int) {
		none := []kmsg.TaskIDs{}
		r, err := streams.NewRequest(&kmsg.StreamsGroupHeartbeatRequest{Group: id, MemberID: id, RebalanceTimeoutMillis: 1000,
			ActiveTasks: none, StandbyTasks: none, WarmupTasks: none, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}}, "", "")
		if err != nil {
			t.Fatal(err)
		}
		b.c.StreamsHeartbeat(b.now, r, func(kmsg.Response) {}, nil)
		b.apply()
	})
}

func TestG28MembersCommitFirstOffsetsFarAboveTheBudget(t *testing.T) {
	b := newAgeing(t)
	for i := range 1000 {
		b.put(uuid(i), "", 0)
	}
	b.c.o.BytesMax = 50_000
	member := b.consumerBeat(uuid(0), "m", 0)
	committed := int32(0)
	for b.putAs(uuid(0), "m", member.MemberEpoch, "", committed+1)[0] == 0 {
		committed++
	}
	if want := int32(b.c.o.BytesMax / 100 * reservePercent / offsetBytes); committed != want {
		t.Errorf("a member has committed %d first offsets, want %d", committed, want)
	}
}
