package protocol

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestVectorsRequests replays requests recorded from real clients. Each is answered in its version, except that
// Kafka 4 closes the connection of a Produce before v3.
func TestVectorsRequests(t *testing.T) {
	b, c := start(t)
	for _, client := range []string{"kcat", "franz-go"} {
		text, err := os.ReadFile("testdata/requests/" + client + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			label, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
			what, frame := client+" "+label, bt.Hex(t, digits)
			req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame[4:])))
			req.SetVersion(int16(binary.BigEndian.Uint16(frame[6:])))
			one := bt.Dial(t, b.Addr)
			one.SendFrame(frame)
			if produce, ok := req.(*kmsg.ProduceRequest); ok {
				recordedBatch(t, b, c, what, produce, frame)
				if produce.Version < 3 && c.Versions()[1][0] > 0 {
					one.MustClose()
					continue
				}
			}
			if _, err := one.TryReceive(req, int32(binary.BigEndian.Uint32(frame[8:])), bt.Patience); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
}

// recordedBatch sends the records of a recorded Produce to a new topic. A v2 batch round-trips; an older message set
// is refused.
func recordedBatch(t *testing.T, b *bt.Broker, c *bt.Conn, what string, produce *kmsg.ProduceRequest, frame []byte) {
	t.Helper()
	body := 14 + int(int16(binary.BigEndian.Uint16(frame[12:])))
	if produce.IsFlexible() {
		body++ // no header tags in the recordings
	}
	if err := produce.ReadFrom(frame[body:]); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	// The recorded timestamps may lie on either side of this host's clock.
	topic := b.NewTopic(t, 1, map[string]string{"retention.ms": "-1", "message.timestamp.after.max.ms": "9223372036854775807"})
	records := produce.Topics[0].Partitions[0].Records
	if produce.Version < 3 {
		bt.WantRefused(t, c, topic, what, records, bt.ErrInvalidRecord)
		return
	}
	bt.Want(t, what, c.Produce(topic, 0, records).ErrorCode, bt.ErrNone)
	bt.WantRecords(t, what, c.Records(topic, 0, 0), decoded(t, what, records)[0].Records, 0)
}
