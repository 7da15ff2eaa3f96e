package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const partitions = 25

var topicID = model.TopicID{1}

// state has three live brokers, whose epochs equal their ids, and a topic that broker 1 leads.
type state struct {
	*testing.T
	*cluster.Machine
}

func newState(t *testing.T) state {
	s := state{t, cluster.NewMachine()}
	s.reboot(1, 2, 3)
	s.apply(cluster.CreateTopics{Topics: []cluster.NewTopic{{Name: "t", ID: topicID, Partitions: -1, ReplicationFactor: -1,
		Assignments: slices.Repeat([][]int32{{1, 2, 3}}, partitions)}}})
	return s
}

func (s state) apply(commands ...cluster.Command) {
	for _, c := range commands {
		if _, err := s.Apply(c.AppendCommand(nil)); err != nil {
			s.Fatal(err)
		}
	}
}

func (s state) reboot(ids ...int32) {
	for _, id := range ids {
		c := cluster.RegisterMember{RegisterBroker: cluster.RegisterBroker{ClusterID: "c", NodeID: id}, LevelMax: cluster.LevelMax}
		if b := s.Image().Broker(id); b != nil {
			c.PreviousEpoch, c.Incarnation[0] = b.Epoch, b.Incarnation[0]+1
		}
		s.apply(c)
	}
	s.apply(cluster.UnfenceBrokers{Brokers: s.sessions(ids...)})
}

func (s state) sessions(ids ...int32) (list []cluster.Session) {
	for _, id := range ids {
		list = append(list, s.Image().Broker(id).Session())
	}
	return list
}

func (s state) fence(ids ...int32)            { s.apply(cluster.FenceBrokers{Brokers: s.sessions(ids...)}) }
func (s state) partition() *cluster.Partition { return s.Image().TopicByID(topicID).Partition(0) }

func TestN07N33Sessions(t *testing.T) {
	s, sessions := newState(t), NewSessions(3*time.Second)
	at := func(second time.Duration, heartbeats []cluster.Session, wantLive ...int32) {
		t.Helper()
		for _, id := range heartbeats {
			sessions.Heartbeat(id, second*time.Second)
		}
		s.apply(sessions.Review(s.Image(), second*time.Second)...)
		if live := slices.DeleteFunc([]int32{1, 2, 3}, func(id int32) bool { return !s.Image().Live(id) }); !slices.Equal(live, wantLive) {
			t.Fatalf("at %d s brokers %v are live, want %v", second, live, wantLive)
		}
	}
	at(100, nil, 1, 2, 3) // a new controller grants a full session
	at(102, s.sessions(1, 2), 1, 2, 3)
	at(103, []cluster.Session{{NodeID: 3, Epoch: 1}, {NodeID: 9}}, 1, 2)
	at(104, s.sessions(3), 1, 2, 3)
	sessions.ExpireAt(s.sessions(3)[0], 0)
	at(104, nil, 1, 2)
	sessions.Forgive()
	at(200, nil, 1, 2)
	at(202, nil, 1, 2)
	at(203, nil)
}

func TestN36LogsAreComparedWhenAllAreBack(t *testing.T) {
	s := newState(t)
	f := func(want string) {
		t.Helper()
		if got := fmt.Sprint(Comparable(s.Image(), s.partition(), false), Comparable(s.Image(), s.partition(), true)); got != want {
			t.Errorf("clean and unclean: %s, want %s", got, want)
		}
	}
	f("false false")
	s.fence(1, 2, 3)
	f("false false")
	s.reboot(1, 2)
	f("false true")
	s.fence(1)
	s.reboot(3)
	f("false true")
	s.reboot(1)
	f("true true")
	for _, b := range s.Image().Brokers() { // back, but on new disks
		s.apply(cluster.RegisterMember{RegisterBroker: cluster.RegisterBroker{ClusterID: "c", NodeID: b.NodeID},
			LevelMax: cluster.LevelMax, PreviousEpoch: b.Epoch, Blank: true})
	}
	f("false true")
}

func TestV43OfflinePartitionSaysWhatItWaitsFor(t *testing.T) {
	s := newState(t)
	f := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	compare := func(ends ...int64) error {
		var tails []Tail
		for i, end := range ends {
			tails = append(tails, Tail{Session: s.sessions(int32(i + 1))[0], LastEpoch: -1, LogEnd: end})
		}
		_, err := Longest(s.Image(), s.partition(), tails, false)
		return err
	}

	s.fence(1)
	s.fence(2, 3)
	s.reboot(1)
	f(Awaited(s.Image(), s.partition()), "start one of the brokers [2 3]")
	s.reboot(2, 3)
	f(compare(5, 5), "broker 3 has not said")
	f(compare(5, -1, -1), "cannot read their logs: restart the brokers [2 3]")
	s.fence(3)
	f(Awaited(s.Image(), s.partition()), "are back: start the brokers [3]")
	f(compare(0, 0), "are empty: start the brokers [3]")
}

func TestLongest(t *testing.T) {
	s := newState(t)
	f := func(want int32, unclean bool, tails ...Tail) {
		t.Helper()
		if got, err := Longest(s.Image(), s.partition(), tails, unclean); got.NodeID != want || (err == nil) != (want != 0) {
			t.Errorf("%v: %v, %v, want broker %d", tails, got, err, want)
		}
	}
	tail := func(id, epoch int32, end int64) Tail {
		return Tail{Session: s.sessions(id)[0], LastEpoch: epoch, LogEnd: end}
	}
	from := func(start int64, t Tail) Tail { t.LogStart = start; return t }
	f(2, false, tail(1, 1, 9), tail(2, 2, 5), tail(3, 2, 4))
	f(3, false, tail(1, 1, 9), tail(2, -1, -1), tail(3, -1, 12)) // emptied by retention
	f(2, false, tail(1, 2, 5), tail(2, -1, 7), tail(3, 1, 9))
	f(1, false, tail(1, 2, 5), tail(2, -1, 4), tail(3, 1, 9))
	f(1, false, tail(1, -1, 0), tail(2, -1, 0), tail(3, -1, 0))
	f(2, false, tail(1, 2, 9), from(5, tail(2, 2, 9)), from(7, tail(3, 2, 8))) // after a DeleteRecords
	f(0, true, tail(1, 1, 9), tail(2, 1, 9))
	s.fence(3)
	f(0, true, tail(1, -1, -1), tail(2, -1, -1))
	f(0, false, tail(1, -1, 0), tail(2, -1, 0))
	f(1, true, tail(1, -1, 0), tail(2, -1, 0))
}

func TestV34LongestWeighsWhatReplicasKnowOfTheirPast(t *testing.T) {
	s := newState(t)
	s.fence(1)
	s.reboot(1, 2, 3)
	f := func(want int32, unclean bool, tails ...Tail) {
		t.Helper()
		if got, err := Longest(s.Image(), s.partition(), tails, unclean); got.NodeID != want || (err == nil) != (want != 0) {
			t.Errorf("%v: %v, %v, want broker %d", tails, got, err, want)
		}
	}
	tail := func(id int32, past Past, epoch int32, from, end int64) Tail {
		return Tail{Session: s.sessions(id)[0], Past: past, LastEpoch: epoch, LogEnd: end, Epochs: []EpochStart{{epoch, from}}}
	}
	sound, suspect := Past{Confirmed: true}, Past{Confirmed: true, Suspect: true}
	f(2, false, tail(1, Past{}, 5, 90, 95), tail(2, sound, 4, 0, 100), tail(3, sound, 4, 0, 100)) // 1 led, but nobody followed
	f(1, false, tail(1, Past{}, 5, 90, 95), tail(2, suspect, 4, 0, 80), tail(3, suspect, 4, 0, 90))
	f(1, false, tail(1, Past{}, 5, 90, 95), tail(2, Past{}, 4, 0, 100), tail(3, Past{}, 4, 0, 100)) // old copies
	f(3, false, tail(1, Past{}, 4, 0, 9), tail(2, suspect, 4, 0, 100), tail(3, sound, 4, 0, 100))
	s.fence(1)
	f(3, false, tail(2, suspect, 4, 0, 80), tail(3, sound, 4, 0, 90))
	f(2, false, tail(2, sound, -1, 0, 0), tail(3, sound, -1, 0, 0)) // never written, rather than wiped
	f(0, false, tail(2, Past{}, -1, 0, 0), tail(3, Past{}, -1, 0, 0))
	f(0, false, tail(2, suspect, 4, 0, 80), tail(3, suspect, 4, 0, 90))
	f(3, true, tail(2, suspect, 4, 0, 80), tail(3, suspect, 4, 0, 90))
}

func TestRebalancerWaitsForAStableBrokerAndMovesInSteps(t *testing.T) {
	s, r := newState(t), NewRebalancer(100*time.Second, 0)
	moved := map[model.ShardID]bool{}
	for now := time.Duration(0); now < 290*time.Second; now += time.Second {
		if now == 50*time.Second {
			s.reboot(1)
			for i := range int32(partitions - 1) { // the last stays out of sync
				id := model.ShardID{Topic: topicID, Partition: i}
				change := cluster.ISRChange{ID: id, PartitionEpoch: 1, Add: s.sessions(1), Leader: 2}
				s.apply(cluster.AlterISR{Changes: []cluster.ISRChange{change}})
			}
		}
		ids := r.Due(s.Image(), now)
		if len(ids) > 0 && now < 200*time.Second || len(ids) > 3 || r.Due(s.Image(), now+time.Second/2) != nil {
			t.Fatalf("at %v: %v", now, ids)
		}
		for _, id := range ids {
			moved[id] = true
		}
	}
	if len(moved) != partitions-1 {
		t.Errorf("%d partitions moved, want %d", len(moved), partitions-1)
	}
}
