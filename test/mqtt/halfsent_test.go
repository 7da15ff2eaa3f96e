package mqtt

import (
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestHalfSentPacketsHoldUpNobody(t *testing.T) {
	f := own(t, "millrace.net.slow.reader.ms=3600000")
	large := message("large", strings.Repeat("x", 1_000_000), 1)
	raw := large.Append(nil, v5)
	for range 70 { // which take all the memory: after its first 128 KiB at most, a packet is charged its whole size
		f.client(v5).Send(raw[:140_000])
	}
	var senders []*bt.MQTT
	for range 400 {
		senders = append(senders, send(f.client(v5), message("medium", strings.Repeat("x", 30_000), 1)))
	}
	c := f.client(v3).Subscribe("a", 1)
	f.publishRange(f.client(v3).Publish(message("b", strings.Repeat("x", 4000), 1)), "a", 0, 1000)
	f.expectRange(c, "a", 0, 1000)
	for _, c := range senders {
		f.equal(c.Next().First, packet.TypePuback)
	}
	f.client(v5).Publish(large)
}
