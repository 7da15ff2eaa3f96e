package meta

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Transport carries messages to Deliver on other members. It may drop, duplicate and reorder them. Its methods must not block,
// and they take ownership of the message.
type Transport interface {
	// Send reports whether the message was queued.
	Send(to uint64, message []byte) bool
	// SendSnapshot sends a large message without delaying others. On another goroutine, it lets the message write itself and then
	// calls done once.
	SendSnapshot(to uint64, message io.WriterTo, done func(error))
}

// The first byte of a message; see docs/contributing/format.md.
const (
	kindRaft    = 1
	kindForward = 2
	kindRequest = 3
	kindReply   = 4
	kindHash    = 5

	kindAskLogEnd = 6
	kindLogEnd    = 7
)

// Deliver takes ownership of a message from another member. It blocks while the node is busy. An error means that the message
// is malformed, the node has stopped, or ctx is done. It returns once the message is queued or, for a snapshot that is ahead of
// this node, installed or ignored.
func (n *Node) Deliver(ctx context.Context, from uint64, message []byte) error {
	var event func(*loop)
	var err error
	if len(message) > 0 && message[0] == kindRaft {
		m, state, parseErr := parseRaft(message[1:])
		if parseErr == nil && m.GetType() == raftpb.MsgSnap {
			return n.receiveSnapshot(ctx, from, m, state)
		}
		event = func(l *loop) { l.step(from, m) }
		err = parseErr
	} else {
		event, err = parseMessage(from, message)
	}

	if err != nil {
		return fmt.Errorf("malformed message from member %x: %w", from, err)
	}
	return n.postFrom(ctx, from, event)
}

// postFrom queues the event for a member's message.
func (n *Node) postFrom(ctx context.Context, from uint64, event func(*loop)) error {
	return n.post(ctx, func(l *loop) {
		l.heard[from] = time.Now()
		event(l)
		if n.majorityDown.Load() {
			l.updateMajorityDown()
		}
	})
}

// parseMessage returns the event that handles a message of any kind but kindRaft.
func parseMessage(from uint64, message []byte) (func(*loop), error) {
	if len(message) == 0 {
		return nil, io.ErrUnexpectedEOF
	}

	body := message[1:]
	switch message[0] {
	case kindForward:
		return parseForward(from, body)
	case kindRequest:
		r := &request{}
		err := json.Unmarshal(body, r)
		return func(l *loop) { l.sendJSON(from, kindReply, l.handle(r)) }, err
	case kindReply:
		r := &reply{}
		err := json.Unmarshal(body, r)
		return func(l *loop) { l.finishCall(*r) }, err
	case kindHash:
		var h stateHash
		if _, ok := cutWords(body, &h.index, &h.sum); !ok {
			return nil, io.ErrUnexpectedEOF
		}
		return func(l *loop) { l.noteHash(from, h) }, nil
	case kindAskLogEnd:
		return func(l *loop) { l.tellLogEnd(from) }, nil
	case kindLogEnd:
		return parseLogEnd(from, body)
	}
	return func(*loop) {}, nil // Ignore kinds added by a newer version.
}

// step passes a message to Raft, unless it is one that must be dropped. It fails the node if the message shows that this node's
// log, or that of the others, has gone back in time.
func (l *loop) step(from uint64, m *raftpb.Message) {
	if m.GetTo() != l.self() {
		return
	}
	// A starting member may have lost entries, so it first helps to elect only a log that is as long as every voter's.
	drop := l.withholds(m) //rule: a damaged Raft log elects no shorter one; off: false
	if drop {
		return
	}

	switch m.GetType() {
	case raftpb.MsgProp:
		drop = true // Proposals come as kindForward, which is deduplicated.
	case raftpb.MsgReadIndex:
		if len(m.Entries) != 1 || l.unsureOfCommit() {
			return
		}
		// A deferred request is answered by the next shared barrier.
		drop = l.deferRead(m)
	case raftpb.MsgTimeoutNow:
		if l.node.Waiting() != nil {
			return // A node that cannot write its log must not take over.
		}
		drop = !l.applyCommitted()
	case raftpb.MsgPreVote:
		// Of two early candidates with equal logs, the one with the lower id ignores the other.
		drop = l.outranks(from, m)
		if l.leaderSlow() {
			_ = l.raft.ForgetLeader() // Raft ignores a pre-vote while it hears from a leader.
		}
	case raftpb.MsgPreVoteResp:
		drop = l.skipTerms(m) //rule: an election without a member skips terms
	case raftpb.MsgApp, raftpb.MsgSnap:
		drop = l.lacksApplied(m) //rule: a node notices that the others went back; off: false
		if drop {
			l.node.fence.Freeze(l.errOthersWentBack())
		}
	case raftpb.MsgHeartbeat:
		// A heartbeat commits only what this member has acknowledged.
		drop = m.GetCommit() > l.lastIndex()
		if drop {
			dir := l.node.options.Dir
			l.node.fence.Freeze(fmt.Errorf("%s ends at entry %d, but this node has acknowledged entry %d, so it is an old copy; %s",
				dir, l.lastIndex(), m.GetCommit(), RejoinAdvice(dir)))
		}
	}

	if !drop {
		_ = l.raft.Step(m) // Fails only for messages that are not from a member.
	}
}

// sendRaft hands Raft's messages to the transport, without blocking. Learners get heartbeats only in a round with a tick. It then
// drops the states that were frozen for the snapshots among the messages.
func (l *loop) sendRaft(messages []*raftpb.Message) {
	if !l.clustered() {
		return
	}

	for _, m := range messages {
		to := m.GetTo()
		if m.GetType() == raftpb.MsgHeartbeat && !l.office.ticked && slices.Contains(l.conf.Learners, to) {
			continue // Every barrier triggers a round of heartbeats, which only voters need.
		}
		if m.GetType() == raftpb.MsgSnap {
			l.sendSnapshot(m)
		} else {
			l.send(to, encodeRaft(m))
		}
	}
	clear(l.outgoing)
}

func encodeRaft(m *raftpb.Message) []byte {
	message, err := proto.MarshalOptions{}.MarshalAppend([]byte{kindRaft}, m)
	if err != nil {
		panic(err)
	}
	return message
}

func (l *loop) send(to uint64, message []byte) {
	if l.node.options.Cluster.Transport.Send(to, message) {
		l.node.metrics.MessagesSent.Add(1)
	} else {
		l.node.metrics.MessagesDropped.Add(1)
	}
}

func (l *loop) sendJSON(to uint64, kind byte, body any) { l.send(to, appendJSON([]byte{kind}, body)) }

func appendJSON(dst []byte, value any) []byte {
	b, err := json.Marshal(value)
	if err != nil {
		panic(err) // only plain structs get here
	}
	return append(dst, b...)
}

// appendWords appends each integer as eight big-endian bytes.
func appendWords(dst []byte, words ...uint64) []byte {
	for _, w := range words {
		dst = binary.BigEndian.AppendUint64(dst, w)
	}
	return dst
}

// cutWords reads the integers that appendWords wrote and returns the remaining bytes.
func cutWords(src []byte, words ...*uint64) (rest []byte, ok bool) {
	if len(src) < 8*len(words) {
		return nil, false
	}
	for _, w := range words {
		*w = binary.BigEndian.Uint64(src)
		src = src[8:]
	}
	return src, true
}
