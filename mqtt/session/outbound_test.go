package session_test

import (
	"fmt"
	"testing"

	"millrace/mqtt/packet"
	. "millrace/mqtt/session"
)

func TestPacketIdentifierInFlightIsNotReused(t *testing.T) {
	var c Client[owed]
	c.Resume(Progress{LastID: 65534})
	send := func(id uint16) uint16 { return c.Send(owed{flow: Flow{ID: id, QoS: 1}}) }
	if got := fmt.Sprint(send(1), send(3), send(0), send(0), send(0)); got != "1 3 65535 2 4" {
		t.Errorf("got %s", got)
	}
}

func TestIdentifiersGoRoundAMessageThatIsNeverAcknowledged(t *testing.T) {
	var c Client[owed]
	stuck := c.Send(owed{flow: Flow{QoS: 1}})
	for range 200_000 {
		id := c.Send(owed{flow: Flow{QoS: 1}})
		if _, ack := c.Acknowledge(packet.TypePuback, id, packet.Success, nil); id == stuck || id == 0 || !ack.Finished {
			t.Fatalf("identifier %d: %+v", id, ack)
		}
	}
}

func TestQoS1DoesNotAllocate(t *testing.T) {
	c := Client[owed]{Terms: Terms{Version: packet.V311, Window: 10}}
	p, answers := packet.Publish{Name: []byte("a"), QoS: 1, ID: 1}, 0
	allocations := testing.AllocsPerRun(100, func() {
		c.Published(c.Accept(&p, packet.Success), packet.Success)
		c.Answer(false, func(Answer) { answers++ })
		if c.GoesFirst(1, p.Name, nil) {
			c.Acknowledge(packet.TypePuback, c.Send(owed{flow: Flow{QoS: 1}}), packet.Success, nil)
		}
	})
	if allocations > 0 || answers != 101 || c.Progress().LastID != 101 {
		t.Errorf("%v allocations for %d answers and %d deliveries", allocations, answers, c.Progress().LastID)
	}
}

func TestClientWithTooManyUnansweredPacketsIsThrottled(t *testing.T) {
	var c Client[owed]
	first := c.Accept(&packet.Publish{}, packet.Success)
	for i := 1; i < AnswersMax; i++ {
		if c.Throttled() {
			t.Fatalf("throttled at %d", i)
		}
		c.Ping()
	}
	c.Answer(false, func(Answer) { t.Error("an answer came out of turn") })
	before := c.Throttled()
	c.Published(first, packet.Success)
	c.Answer(false, func(Answer) {})
	if !before || c.Throttled() {
		t.Errorf("throttled: %v, and once settled %v", before, c.Throttled())
	}
}
