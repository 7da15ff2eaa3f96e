package access

import (
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func (f *fixture) dialFrom(address string) *brokertest.Conn {
	c := f.dial()
	c.SendFrame([]byte("PROXY TCP4 " + address + " 192.0.2.200 1000 9092\r\n"))
	return c
}

func (f *fixture) awaitLine(parts ...string) {
	f.Helper()
	brokertest.Eventually(f, "a line of the log has "+strings.Join(parts, " and "), func() bool {
		for line := range strings.Lines(f.broker.Log()) {
			if strings.Contains(line, parts[0]) && strings.Contains(line, parts[1]) {
				return true
			}
		}
		return false
	})
}

func TestProxiedClientsAddressCountsForRightsAndAudit(t *testing.T) {
	f := start(t, "listener.name.plaintext.millrace.proxy.addresses=127.0.0.0/8")
	topic := f.topic("t")
	f.only("write topic t User:alice 192.0.2.1", "write topic t User:alice 127.0.0.1")
	for address, want := range map[string]int16{"192.0.2.1": 0, "192.0.2.2": 29} {
		c := f.dialFrom(address)
		f.codes(logIn(c, "alice", password), 0)
		f.equal(c.ProduceParts(9, -1, topic, brokertest.Part{Records: batch(1)})[0].ErrorCode, want)
	}
	f.awaitLine("alice", "192.0.2.2")
	f.codes(logIn(f.dialFrom("192.0.2.3"), "bob", "wrong"), 58)
	f.awaitLine("bob", "192.0.2.3")
}

func TestUnexpectedProxyHeaderNamesTheSetting(t *testing.T) {
	f := start(t)
	for range 3 {
		f.dialFrom("192.0.2.1").MustClose()
	}
	f.awaitLine("not listed", "listener.name.plaintext.millrace.proxy.addresses")
}
