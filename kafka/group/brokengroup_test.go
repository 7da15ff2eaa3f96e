package group

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
)

func operation(group string, changes ...consumer.Change) Change {
	return Change{kind: kindConsumer, Group: group, steps: stepsOf(changes)}
}

func TestRefusedChangeIsAResult(t *testing.T) {
	put := func(id string) consumer.Change {
		return consumer.PutMember{Subscription: consumer.Subscription{MemberID: id}}
	}
	own := func(id string) consumer.Change {
		return consumer.CurrentAssignment{MemberID: id,
			Progress: consumer.Progress{Assigned: consumer.Owned{historyTopic: {0: 1, 1: 1, 2: 1, 3: 1}}}}
	}
	offset := func(group string, n int64) Change {
		return Change{kind: kindPutOffset, Group: group, Offset: Offset{Offset: n}}
	}
	f := func(name string, before, after []Change, bad ...consumer.Change) {
		t.Helper()
		want := snapshotOf(t, storeOf(t, append(slices.Clone(after), offset("other", 2))...))
		results := map[string]bool{}
		for range 10 {
			s := storeOf(t, before...)
			result, err := s.Apply(AppendCommand(nil, []Change{operation("g", bad...), offset("g", 2), offset("other", 2)}))
			if refused := parseRefusals(result); err != nil || len(refused) != 1 || refused[0].group != "g" {
				t.Fatalf("%s: result %q, error %v", name, result, err)
			}
			if !bytes.Equal(snapshotOf(t, s), want) {
				t.Fatalf("%s: wrong state after the refusal", name)
			}
			results[string(result)] = true
		}
		if len(results) != 1 {
			t.Errorf("%s: nodes disagree: %v", name, results)
		}
	}
	nobody := consumer.DeleteMember{MemberID: "nobody"}
	classic := []Change{{kind: kindPutClassic, Group: "g", Classic: &Classic{Generation: 3}}, offset("g", 1)}
	modern := []Change{operation("g", consumer.GroupEpoch{Epoch: 3}, put("a"), own("a")), offset("g", 1)}
	emptied := []Change{operation("g", consumer.EmptyState(4).Changes()...), offset("g", 1)}
	f("no group", nil, nil, nobody)
	f("classic group", classic, classic, put("b"), nobody)
	f("refused at once", modern, modern, nobody)
	f("refused halfway", modern, emptied, put("b"), own("b"))
}

// breakable has a group "g" to break and a group "good", each with one member and one offset.
type breakable struct {
	*bench
	aside   []string
	answers []int16 // to requests of g
}

func newBreakable(t *testing.T, classic bool) *breakable {
	b := &breakable{bench: newBench(t)}
	b.c.o.Topics = &oneTopic{partitions: 2}
	b.c.o.ConsumerConfig = func(string) consumer.Config { return consumer.DefaultConfig() }
	b.c.o.SetAside = func(group, _ string, _ time.Duration) { b.aside = append(b.aside, group) }
	b.commit("g", "", -1, 't', -1)
	b.commit("good", "", -1, 't', -1)
	b.join("good", nil, "t")
	if classic {
		b.join("g", nil, "t")
	} else {
		b.beat("a", 0)
		b.expect("first join", 0)
	}
	return b
}

func (b *breakable) reply(r kmsg.Response) {
	switch r := r.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		b.answers = append(b.answers, r.ErrorCode)
	case *kmsg.JoinGroupResponse:
		b.answers = append(b.answers, r.ErrorCode)
	case *kmsg.SyncGroupResponse:
		b.answers = append(b.answers, r.ErrorCode)
	case *kmsg.HeartbeatResponse:
		b.answers = append(b.answers, r.ErrorCode)
	case *kmsg.LeaveGroupResponse:
		b.answers = append(b.answers, r.ErrorCode)
	}
}

func (b *breakable) done(err error) { b.answers = append(b.answers, code(err)) }

func (b *breakable) beat(member string, epoch int32) {
	b.c.ConsumerHeartbeat(b.now, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: member, MemberEpoch: epoch,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}, Client{}, b.reply)
}

func (b *breakable) joinClassic() {
	b.c.Join(b.now, &kmsg.JoinGroupRequest{Group: "g", ProtocolType: "consumer", SessionTimeoutMillis: 10_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}, Client{}, b.reply)
}

func (b *breakable) expect(what string, want ...int16) {
	b.Helper()
	b.apply()
	if !slices.Equal(b.answers, want) {
		b.Fatalf("%s: codes %v, want %v", what, b.answers, want)
	}
	b.answers = nil
}

// recovers checks that g alone was set aside, that its pending requests were each refused once, and that it works again later.
func (b *breakable) recovers(pending int) {
	b.Helper()
	acknowledged := false
	b.c.Commit(b.now, &Commit{Group: "good", MemberID: "c-1", Generation: 1, Retention: -1,
		Offsets: []CommitOffset{{Topic: model.TopicID{'t'}}}},
		func(codes []int16) { acknowledged = codes[0] == 0 })
	b.expect("pending requests", slices.Repeat([]int16{kerr.NotCoordinator.Code}, pending)...)
	want := []Summary{{"g", typeConsumer, stateSetAside, 0}, {"good", typeClassic, "Stable", 1}}
	if got := b.c.Summaries(); !slices.Equal(got, want) || !acknowledged || b.c.Metrics().Members != 1 {
		b.Fatalf("groups %v, %d members, the other group's commit acknowledged: %v", got, b.c.Metrics().Members, acknowledged)
	}
	b.beat("a", 2)
	b.c.Heartbeat(b.now, &kmsg.HeartbeatRequest{Group: "g", MemberID: "c-2", Generation: 1}, b.reply)
	b.expect("former members", kerr.UnknownMemberID.Code, kerr.UnknownMemberID.Code)
	b.beat("a", 0)
	b.joinClassic()
	b.expect("joins during the pause", kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorNotAvailable.Code)
	b.pass(consumer.DefaultConfig().SessionTimeout)
	b.beat("new", 0)
	b.expect("join after the pause", 0)
	b.kept("after the pause", "g", 't', true)
	if !b.store.groupLocked("g").state().rules().(*consumer.State).Equal(b.c.consumer("g").State()) || !slices.Equal(b.aside, []string{"g"}) {
		b.Fatalf("memory and store differ, or the wrong groups were set aside: %q", b.aside)
	}
}

func TestPanicCostsOneGroup(t *testing.T) {
	f := func(name string, requests int, call func(b *breakable)) {
		t.Run(name, func(t *testing.T) {
			b := newBreakable(t, false)
			b.beat("waits", 0)
			b.c.consumer("g").Group = nil // any use of the rules panics
			call(b)
			b.recovers(1 + requests)
		})
	}
	f("consumer heartbeat", 1, func(b *breakable) { b.beat("a", 2) })
	f("join", 1, (*breakable).joinClassic)
	f("sync", 1, func(b *breakable) { b.c.Sync(b.now, &kmsg.SyncGroupRequest{Group: "g"}, b.reply) })
	f("heartbeat", 1, func(b *breakable) { b.c.Heartbeat(b.now, &kmsg.HeartbeatRequest{Group: "g"}, b.reply) })
	f("leave", 1, func(b *breakable) { b.c.Leave(b.now, &kmsg.LeaveGroupRequest{Group: "g"}, b.reply) })
	f("commit", 1, func(b *breakable) {
		b.c.Commit(b.now, &Commit{Group: "g", Offsets: make([]CommitOffset, 1)},
			func(codes []int16) { b.answers = append(b.answers, codes...) })
	})
	f("delete offsets", 1, func(b *breakable) { b.c.DeleteOffsets(b.now, "g", nil, func(err error, _ []int16) { b.done(err) }) })
	f("delete group", 1, func(b *breakable) { b.c.DeleteGroup(b.now, "g", b.done) })
	f("describe", 1, func(b *breakable) {
		described := b.c.ConsumerDescribe("g")
		b.answers = append(b.answers, described.ErrorCode)
	})
	f("regular expression", 0, func(b *breakable) { b.c.Resolved(b.now, "g", nil, 0) })
	f("timer", 0, func(b *breakable) {
		b.now.Monotonic += time.Minute
		b.c.Tick(b.now)
	})
	t.Run("offset expiry", func(t *testing.T) {
		b := newBreakable(t, false)
		b.c.consumer("g").Group, b.c.o.OffsetsRetention = nil, 0
		b.pass(time.Second)
		b.c.o.OffsetsRetention = time.Hour
		b.recovers(0)
	})
	t.Run("classic group", func(t *testing.T) {
		b := newBreakable(t, true)
		b.joinClassic()
		b.c.classic("g").byID = nil // the next join panics with its member half added
		b.joinClassic()
		b.recovers(2)
	})
}

func TestRefusalCostsOneGroup(t *testing.T) {
	b := newBreakable(t, false)
	b.c.emit(&b.c.consumer("g").written, operation("g", consumer.DeleteMember{MemberID: "nobody"}))
	b.beat("waits", 0)
	b.recovers(1)
}

func TestUnreadableChangeStaysOutOfTheLog(t *testing.T) {
	b := newBreakable(t, false)
	b.c.schedule("g", &timer{}, b.now.Monotonic, func() {
		negative := consumer.Progress{Assigned: consumer.Owned{historyTopic: {-1: 1}}}
		b.c.emit(&b.c.consumer("g").written, operation("g", consumer.CurrentAssignment{MemberID: "a", Progress: negative}))
	})
	b.c.Tick(b.now)
	b.recovers(0)
}
