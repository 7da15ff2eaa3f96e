package operations

import (
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// TestSlowRequests sets the slow-request threshold to a millisecond. Creating many partitions exceeds it, and so does a client
// that sends its request in two parts.
func TestSlowRequests(t *testing.T) {
	b := bt.Start(t, map[string]string{"millrace.log.slow.request.ms": "0"})
	if bt.Outside() != "" {
		t.Skip("the log of a broker from outside is not here")
	}
	b.CreateTopic(t, "many", 2000, nil)
	if log := b.LogTail(1 << 20); strings.Contains(log, "slow request") {
		t.Errorf("logged although it is off: %s", log)
	}
	c := bt.Dial(t, b.Addr)
	code, message := c.SetBrokerConfigs(true, map[string]string{"millrace.log.slow.request.ms": "1"})
	bt.Want(t, "code of the change "+message, code, bt.ErrNone)
	logged := func(cause func(), parts ...string) {
		t.Helper()
		bt.Eventually(t, "the slow request to be logged", func() bool {
			cause() // repeated, since only one of several concurrent slow requests is logged
			for line := range strings.Lines(b.LogTail(1 << 20)) {
				found := true
				for _, part := range parts {
					found = found && strings.Contains(line, part)
				}
				if found {
					return true
				}
			}
			return false
		})
	}
	logged(func() { b.NewTopic(t, 2000, nil) }, `"msg":"slow request","component":"kafka","api":"CreateTopics"`,
		`"read_ms":`, `"queue_ms":`, `"work_ms":`, `"wait_ms":0`, `"send_ms":`)

	metadata := bt.MetadataRequest()
	bytes := func() float64 { return b.Metric(t, "millrace_net_received_bytes_total") }
	logged(func() {
		frame, correlation := c.Frame(metadata, 12)
		before := bytes()
		c.SendFrame(frame[:7])
		bt.Eventually(t, "the first part to be read", func() bool { return bytes() == before+7 })
		for began := time.Now(); time.Since(began) < 5*time.Millisecond; {
			bytes()
		}
		c.SendFrame(frame[7:])
		c.Receive(metadata, correlation)
	}, `"msg":"slow client","component":"kafka","api":"Metadata"`, `"read_ms":`)
	for _, name := range []string{"requests", "clients"} {
		if b.Metric(t, "millrace_kafka_slow_"+name+"_total") < 1 {
			t.Errorf("slow %s are not counted", name)
		}
	}
}
