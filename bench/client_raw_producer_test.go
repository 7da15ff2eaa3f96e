package bench

import (
	"fmt"
	"slices"
	"testing"

	"millrace/bench/wire"
)

// TestAcknowledged checks that an unexpected produce response fails the run.
func TestAcknowledged(t *testing.T) {
	c, err := newContent(10, 100, "none")
	if err != nil {
		t.Fatal(err)
	}
	topic := &topic{name: "t", partitions: 2, leaders: []string{"a:1", "a:1"}}
	p := newProducer(topic, assignment{partitions: []int32{0, 1}, exclusive: true}, c, Settings{Batch: 10, PerRequest: 1, Window: 1})
	f := func(a wire.Ack, want string) {
		t.Helper()
		err := p.acknowledged(a)
		if !errorMatches(err, want) {
			t.Errorf("the acknowledgement %+v: got the error %v, want %q", a, err, want)
		}
	}

	f(wire.Ack{Partition: 1, BaseOffset: 0}, "")
	f(wire.Ack{Partition: 1, BaseOffset: 10}, "")
	f(wire.Ack{Partition: 1, BaseOffset: 30}, "base offset 30, expected 20")
	f(wire.Ack{Partition: 1, BaseOffset: 10}, "base offset 10, expected 20")
	f(wire.Ack{Partition: 2}, "does not have")
	p.assignment.exclusive = false
	f(wire.Ack{Partition: 1, BaseOffset: 30}, "")
	if !slices.Equal(p.acked, []int64{0, 30}) {
		t.Errorf("the acknowledged records by partition are %v, want [0 30]", p.acked)
	}

	// A batch that was sent again may be stored twice, but only a leader's own acknowledgement may be lost.
	p.assignment.exclusive = true
	p.resent = true
	p.settings.Acks = -1
	f(wire.Ack{Partition: 1, BaseOffset: 50}, "")
	if number := (schedulePlace{partitions: 2, place: 1, surplus: &p.surplus[1]}).requestOf(50, 10); number != 7 {
		t.Errorf("the fourth batch of the second partition is taken for request %d, want 7", number)
	}
	f(wire.Ack{Partition: 1, BaseOffset: 50}, "base offset 50, expected 60")
	p.settings.Acks = 1
	f(wire.Ack{Partition: 1, BaseOffset: 50}, "")
}

func TestRequestsGoRoundThePartitions(t *testing.T) {
	f := func(partitions, per int, want string) {
		t.Helper()
		c, _ := newContent(1, 10, "none")
		l := assignment{}
		for i := range partitions {
			l.partitions = append(l.partitions, int32(i))
		}
		p := newProducer(&topic{name: "t", partitions: partitions}, l, c, Settings{PerRequest: per, Batch: 1, Size: 10})
		var got [][]int32
		for _, e := range p.cycle {
			got = append(got, e.partitions)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%d partitions, %d in a request: the requests are %v, want %s", partitions, per, got, want)
		}
	}
	f(1, 1, "[[0]]")
	f(3, 1, "[[0] [1] [2]]")
	f(4, 2, "[[0 1] [2 3]]")
	f(3, 2, "[[0 1] [2 0] [1 2]]")
	f(3, 3, "[[0 1 2]]")
}
