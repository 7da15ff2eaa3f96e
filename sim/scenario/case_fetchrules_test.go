//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// A client gets its records whether or not these rules hold, so the seeds' checkers cannot see them.

func TestFetchIsSteeredToTheRackOfItsClient(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
		for _, n := range s.Nodes {
			n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID)
		}
		s.StartAll()
		p := s.NewPartition(s.Nodes[0])
		p.AwaitEverywhere("first")
		ask := func(n *bt.Node, rack string) string {
			part := lab.FetchedPart(n.Request(s.T, lab.WireClient{Topic: p.Topic}.LongPoll(0, rack), 16))
			return fmt.Sprint(part.ErrorCode, "/", part.PreferredReadReplica, "/", len(part.RecordBatches) > 0)
		}
		lab.Sees(s.T, "the leader's answers to each rack", "0/-1/true 0/2/false 0/3/false 0/-1/true",
			ask(s.Nodes[0], "rack-1"), ask(s.Nodes[0], "rack-2"), ask(s.Nodes[0], "rack-3"), ask(s.Nodes[0], "elsewhere"))
		lab.Sees(s.T, "a follower's answer", "0/-1/true", ask(s.Nodes[1], "rack-2"))
		s.kill(s.Nodes[1])
		p.AwaitISR(2)
		lab.Sees(s.T, "the leader's answer to the rack of a dead follower", "0/-1/true", ask(s.Nodes[0], "rack-2"))
	})
}

func TestSessionThatCannotHoldAPartitionEnds(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		conn, topic := bt.Dial(s.T, s.Nodes[0].Addr), s.Nodes[0].NewTopic(s.T, 1, nil)
		fetch := func(id, epoch int32, topic bt.Topic) *kmsg.FetchResponse {
			req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
			req.SessionID, req.SessionEpoch = id, epoch
			return conn.Request(req, 12).(*kmsg.FetchResponse)
		}
		id, gone := fetch(0, 0, topic).SessionID, kerr.FetchSessionIDNotFound.Code
		lab.Sees(s.T, "the codes before, with and after a name that is too long", fmt.Sprint(0, gone, gone), fetch(id, 1, topic).ErrorCode,
			fetch(id, 2, bt.Topic{Name: strings.Repeat("n", 5000)}).ErrorCode, fetch(id, 3, topic).ErrorCode)
	})
}

func TestFetchWithAKnownTagOfTheWrongSizeIsRefused(t *testing.T) {
	const version = 18
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		topic := s.Nodes[0].NewTopic(s.T, 1, nil)
		for _, tag := range []struct {
			ofPartition bool
			key         uint32
			bytes       int
		}{{false, 0, 1}, {false, 1, 13}, {true, 0, 16}, {true, 1, 8}} {
			for _, more := range []int{0, -1, 1} {
				conn, req := bt.Dial(s.T, s.Nodes[0].Addr), bt.FetchRequest(version, 0, topic, bt.FetchFrom{})
				tags := &req.UnknownTags
				if tag.ofPartition {
					tags = &req.Topics[0].Partitions[0].UnknownTags
				}
				tags.Set(tag.key, make([]byte, tag.bytes+more))
				bt.Want(s.T, fmt.Sprintf("an answer to %+v with %d bytes more", tag, more), conn.Try(req, version) != nil, more == 0)
			}
		}
	})
}
