package mqtt

import (
	"bufio"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// A crowd begins large packets quickly and then slows down, while other clients publish theirs at full speed. All of those must
// be acknowledged. Their delays are only logged, since they depend on the host; MILLRACE_TEST_SENDERS sets the size of the crowd.
func TestLargePublishesPassACrowdOfSlowSenders(t *testing.T) {
	bt.Long(t)
	f := own(t)
	large := message("large", strings.Repeat("x", 1_000_000), 1)
	raw, start := large.Append(nil, v5), int(bt.Number(t, "MILLRACE_TEST_START_BYTES", 140_000))
	slow, fast := make([]*bt.MQTT, bt.Number(t, "MILLRACE_TEST_SENDERS", 300)), make([]*bt.MQTT, 24)
	for _, clients := range [][]*bt.MQTT{slow, fast} {
		for i := range clients {
			clients[i] = f.client(v5)
		}
	}
	var crowd, publishing sync.WaitGroup
	first, later := make([]time.Duration, len(fast)/2), make([]time.Duration, len(fast)/2)
	for _, c := range fast[len(first):] {
		c.Publish(large)
	}
	for i, c := range fast {
		publishing.Go(func() {
			delays := first
			if i >= len(first) {
				delays, i = later, i-len(first)
			}
			time.Sleep(time.Duration(i*i) * 25 * time.Millisecond)
			began := time.Now()
			for !acknowledged(c, raw) { // A busy host can make any sender look slow, and the broker may then disconnect it.
				if time.Since(began) > bt.Patience {
					t.Error("a large publish does not get through")
					return
				}
				c = f.client(v5)
			}
			delays[i] = time.Since(began).Round(time.Millisecond)
		})
	}
	began := time.Now()
	for _, c := range slow {
		// Ready goroutines of the crowd would delay those of the publishers in this process, so one writes all that fits at once.
		_ = c.SetWriteDeadline(time.Now().Add(time.Millisecond))
		sent, _ := c.Write(raw[:start])
		_ = c.SetWriteDeadline(time.Time{})
		crowd.Go(func() {
			_, err := c.Write(raw[sent:start])
			for sent = start; err == nil && sent < start+100_000; sent += 5000 {
				time.Sleep(500 * time.Millisecond)
				_, err = c.Write(raw[sent : sent+5000])
			}
		})
	}
	arrival := time.Since(began).Round(time.Millisecond)
	publishing.Wait()
	for _, c := range slow {
		c.Close()
	}
	crowd.Wait()
	t.Logf("%d senders began within %v", len(slow), arrival)
	t.Logf("a connection's first large publish took up to %v: %v", slices.Max(first), first)
	t.Logf("a later one took up to %v: %v", slices.Max(later), later)
}

func acknowledged(c *bt.MQTT, publish []byte) bool {
	_ = c.SetDeadline(time.Now().Add(bt.Patience))
	if _, err := c.Write(publish); err != nil {
		return false
	}
	p, err := bt.ReadMQTT(bufio.NewReader(c.Conn), c.Version)
	return err == nil && p.First == packet.TypePuback
}
