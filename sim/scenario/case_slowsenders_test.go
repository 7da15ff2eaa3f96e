//go:build sim

package scenario

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

func TestN95SendersThatSlowDownDelayNobody(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		checker.ServeMQTT(s.Lab)
		s.StartAlone()
		large := packet.Publish{Name: []byte("a"), Payload: make([]byte, 1_000_000), QoS: 1, ID: 1}
		raw := large.Append(nil, packet.V5)
		slow, fast := make([]*bt.MQTT, 900), make([]*bt.MQTT, 12)
		for _, clients := range [][]*bt.MQTT{slow, fast} {
			for i := range clients {
				clients[i] = s.connectMQTT(s.Nodes[0])
			}
		}
		start, spread := bt.Pick(70_000, 140_000, 300_000, 600_000), bt.Pick(0, 100*time.Microsecond, time.Millisecond)
		for i, c := range slow {
			go func() {
				time.Sleep(time.Duration(i) * spread)
				_, err := c.Write(raw[:start])
				for sent := start; err == nil && sent < start+100_000; sent += 5000 {
					time.Sleep(500 * time.Millisecond)
					_, err = c.Write(raw[sent : sent+5000])
				}
			}()
		}
		var publishing sync.WaitGroup
		for i, c := range fast {
			publishing.Go(func() {
				after := time.Duration(i*i) * 15 * time.Millisecond
				time.Sleep(after)
				what := fmt.Sprintf("a publish %v after senders began with %d bytes, %v apart,", after, start, spread)
				s.wantWithin(time.Second, what, func() { c.Publish(large) })
			})
		}
		publishing.Wait()
	})
}
