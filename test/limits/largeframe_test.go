package limits

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// largeFrames builds requests of about the given size, by kind.
func largeFrames(size int) map[string]func(bt.Topic) []byte {
	names := make([]string, size/30_000)
	for i := range names {
		names[i] = fmt.Sprint(i, strings.Repeat("n", 30_000))
	}
	frame := func(r kmsg.Request, version int16) []byte { return bt.FrameOf(r, version, 1, nil) }
	return map[string]func(bt.Topic) []byte{
		"refused Metadata of empty names": func(bt.Topic) []byte {
			head := frame(metadataOf(0), 1)
			binary.BigEndian.PutUint32(head[len(head)-4:], uint32(size/2))
			return bt.Sized(append(head, make([]byte, size)...))
		},
		"Metadata of long names": func(bt.Topic) []byte { return frame(bt.MetadataRequest(names...), 9) },
		"Produce of long names": func(bt.Topic) []byte {
			r := bt.ProduceRequest(9, -1, bt.Topic{})
			for _, name := range names {
				r.Topics = append(r.Topics, kmsg.ProduceRequestTopic{Topic: name})
			}
			return frame(r, 9)
		},
		"Produce of records": func(topic bt.Topic) []byte {
			return frame(bt.ProduceRequest(9, -1, topic, megabyteParts(size/1_000_000)...), 9)
		},
		"Fetch of long names": func(bt.Topic) []byte {
			r := bt.FetchRequest(12, 0, bt.Topic{})
			for _, name := range names {
				r.Topics = append(r.Topics, bt.FetchTopic(bt.Topic{Name: name}, bt.FetchFrom{}))
			}
			return frame(r, 12)
		},
		"DescribeGroups of long names": func(bt.Topic) []byte { return frame(&kmsg.DescribeGroupsRequest{Groups: names}, 5) },
		"ListGroups of long filters":   func(bt.Topic) []byte { return frame(&kmsg.ListGroupsRequest{StatesFilter: names}, 4) },
		"JoinGroup of much metadata": func(bt.Topic) []byte {
			return frame(&kmsg.JoinGroupRequest{Group: "g", SessionTimeoutMillis: 10_000, ProtocolType: "p",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, size)}}}, 6)
		},
	}
}

func megabyteValue(i int) string { return strings.Repeat(fmt.Sprintf("%04d", i), 250_000) }

func megabyteParts(n int) []bt.Part {
	parts := make([]bt.Part, n)
	for i := range parts {
		parts[i].Records = bt.BatchOf(megabyteValue(i)).Encode()
	}
	return parts
}

func TestLargeFrameCostsItsOwnSize(t *testing.T) {
	bt.Long(t)
	size := int(bt.Number(t, "MILLRACE_TEST_FRAME_BYTES", 34_000_000))
	connections := int(bt.Number(t, "MILLRACE_TEST_CONNECTIONS", 1))
	for what, build := range largeFrames(size) {
		t.Run(what, func(t *testing.T) {
			b := bt.Start(t, nil)
			frame := build(b.NewTopic(t, 1, nil))
			w := watchMemory(t, b)
			var answered atomic.Int64
			var all sync.WaitGroup
			for range connections {
				c := bt.Dial(t, b.Addr)
				all.Go(func() {
					if err := c.TrySendFrame(frame); err != nil {
						t.Error(err)
					}
					answered.Add(int64(len(answerOrClose(t, c, what))))
				})
			}
			all.Wait()
			w.grown(what, int64(connections*len(frame))+answered.Load()+bombSlack)
			bt.Want(t, "refused", answered.Load() == 0, strings.HasPrefix(what, "refused"))
		})
	}
}

func TestLargeProduceIsStoredWhole(t *testing.T) {
	b := bt.Start(t, nil)
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	for i, answer := range c.ProduceParts(9, -1, topic, megabyteParts(20)...) {
		bt.Want(t, "error code", answer.ErrorCode, 0)
		batches, err := bt.DecodeBatches(c.Fetch(topic, 0, int64(i)).RecordBatches)
		if err != nil || string(batches[0].Records[0].Value) != megabyteValue(i) {
			t.Fatalf("record %d differs: %v", i, err)
		}
	}
}
