package stored

import (
	"fmt"
	"reflect"
	"testing"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

var shard = model.ShardID{Topic: model.TopicID{0xAA}, Partition: 1}

func TestStoredFormsAreStable(t *testing.T) {
	f := func(s *State, want string) {
		t.Helper()
		again, err := ParseState(s.Encode())
		if got := fmt.Sprintf("%x", s.Encode()); got != want || err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("read %s back as %+v: %v", got, again, err)
		}
	}
	f(&State{
		SavedAt:       1_800_000_000_000,
		Positions:     []Position{{shard, 1_000_000, 3}},
		Subscriptions: []Subscription{{Filter: "a/#", Options: 1, Since: []Position{At(shard, 9)}, OwedRetained: true}},
		Deliveries:    []Delivery{{Shard: shard, Offset: 5, ID: 7, QoS: 2, Flags: FlagReleased}},
		Progress:      session.Progress{LastID: 7, Received: map[uint16]session.Receipt{4: {Hash: 1, Serial: 2, Since: 3}}},
	}, "80c0e285e3680e000101aa0000000000000000000000000000000280897a06"+
		"0103612f2301000101000212010100020a010e0204010804060000000000000001")

	// A receipt names its partition.
	tag := PartitionTag(model.ShardID{Topic: model.TopicID{0x80}, Partition: 1})
	f(&State{Progress: session.Progress{Received: map[uint16]session.Receipt{4: {Since: 3, Partition: tag}}}},
		"0000000000000188809080808080804000060000000000000000")

	// A subscription names its next retained message.
	f(&State{Subscriptions: []Subscription{{Filter: "#", Options: 1, OwedRetained: true, RetainedFrom: "a"}}},
		"000000000101230100020161000000")
}

func TestMarksSurviveAndOverviewAgrees(t *testing.T) {
	s := &State{
		Routing: 5, Followed: true,
		Positions:     []Position{At(shard, 3)},
		Subscriptions: []Subscription{{Filter: "a", Options: 1, Since: []Position{At(shard, 9)}, OwedRetained: true, RetainedFrom: "b"}},
		Deliveries:    []Delivery{{Shard: shard, ID: 1, Flags: FlagCollected}, {Shard: shard, Flags: FlagCollected}, {Shard: shard}},
	}
	if again, err := ParseState(s.Encode()); err != nil || !reflect.DeepEqual(again, s) {
		t.Errorf("read back %+v: %v", again, err)
	}
	var o Overview
	o.Parse(s.Encode())
	if !o.Followed || o.Deliveries != 3 || o.Collected != 1 || len(o.Subscriptions) != 1 || string(o.Subscriptions[0].Filter) != "a" {
		t.Errorf("the overview is %+v", o)
	}
	if cut, err := ParseState(s.Encode()[:20]); err == nil || !reflect.DeepEqual(cut, &State{}) {
		t.Errorf("a part of it is read as %+v: %v", cut, err)
	}
}

func TestAmendmentsAddUpdateAndRemoveSubscriptions(t *testing.T) {
	state := func(savedAt int64, qos packet.Options, filters ...string) *State {
		s := &State{SavedAt: savedAt}
		for _, text := range filters {
			s.Subscriptions = append(s.Subscriptions, Subscription{Filter: text, Options: qos})
		}
		return s
	}
	body := ApplyAmendments(state(1, 0, "a", "b", "c").Encode(), [][]byte{
		EncodeAmendment([]string{"a", "d", "e"}, state(2, 1, "d", "e")),
		EncodeAmendment([]string{"b", "d", "b"}, state(3, 2, "b", "b")),
	})
	want := &State{SavedAt: 3, Subscriptions: []Subscription{{Filter: "c"}, {Filter: "e", Options: 1}, {Filter: "b", Options: 2}}}
	if got, err := ParseState(body); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v: %v", got, err)
	}
}
