package mqtttest

import (
	"strings"
	"testing"

	bt "millrace/cmd/broker/brokertest"
	"millrace/mqtt/packet"
)

func TestHalfSentPacketsHoldUpOnlyLargeOnes(t *testing.T) {
	f := own(t)
	large := message("large", strings.Repeat("x", 1_000_000), 1)
	raw := large.Append(nil, v5)
	var stalled []*bt.MQTT
	for range 70 {
		// Depending on how TCP splits it, a packet is charged its whole size only after its first 128 KiB.
		stalled = append(stalled, f.client(v5).Send(raw[:140_000]))
	}
	f.logged("large MQTT packets wait for memory")
	awaitAdmin(t, f.broker, "/metrics", "mqtt_connections_waiting [1-9]")
	// Together these hold more than the reserve for begun packets.
	var waiting []*bt.MQTT
	medium := message("medium", strings.Repeat("x", 30_000), 1)
	for range 400 {
		waiting = append(waiting, send(f.client(v5), medium))
	}
	c := f.client(v3).Subscribe("a", 1)
	f.publishRange(f.client(v3).Publish(message("b", strings.Repeat("x", 4000), 1)), "a", 0, 1000)
	f.expectRange(c, "a", 0, 1000)
	for _, c := range stalled {
		c.Close()
	}
	for _, c := range waiting {
		f.equal(c.Next().First, packet.TypePuback)
	}
}
