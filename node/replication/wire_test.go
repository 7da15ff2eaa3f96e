package replication

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/node/replica"
)

// Nodes of different releases exchange these bytes.
func TestWireBytes(t *testing.T) {
	id := model.ShardID{Topic: model.TopicID{15: 0xaa}, Partition: 1}
	marks := replica.Marks{HighWatermark: 2, LogStart: 3, TombstoneBound: 4}
	f := func(got []byte, want string) {
		t.Helper()
		if hex.EncodeToString(got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
	shard := strings.Repeat("00", 15) + "aa02"
	f(pullHeader{bulkLane, 1, 2, 3, 4}.append(nil), "0102040608")
	f((&pull{id, replica.Pull{Number: 5, Epoch: 6, Next: 7, LastEpoch: -1, Cleaned: 8, Marks: marks}, false, true}).append(nil),
		shard+"0a0c0e01100406080001")
	f((&answer{id, replica.Answer{Number: 5, Kind: replica.Diverged, Marks: marks, Epoch: 6, EpochEnd: 7}, bulkLane, 9}).append(nil),
		shard+"0a0406080c0e020109")
	f(new(compressionOffer()).append(nil), strings.Repeat("00", 16)+"02"+strings.Repeat("00", 8)+"0100")
	marks.Purged = 8
	f((&answer{id, replica.Answer{Number: 5, Kind: replica.Records, Marks: marks}, bulkLane, 9}).append(nil), shard+"0a0406080010000109")
}

func FuzzWire(f *testing.F) {
	f.Add([]byte("0123456789abcdef0123456\x02\x01\x03abc"))
	f.Add(bytes.Repeat([]byte{0xff}, 64))
	f.Fuzz(func(t *testing.T, b []byte) {
		in := fields.New(b)
		if p := readPull(&in); in.Err() == nil && readPull(new(fields.New(p.append(nil)))) != p {
			t.Errorf("%+v does not round-trip", p)
		}
		in = fields.New(b)
		if a, records := readAnswer(&in); in.Err() == nil {
			if again, _ := readAnswer(new(fields.New(append(a.append(nil), records...)))); again != a {
				t.Errorf("%+v comes back as %+v", a, again)
			}
		}
	})
}
