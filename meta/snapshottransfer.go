package meta

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Raft sees only the metadata of a snapshot that goes from the leader to a member. Its state is encoded by the goroutine that sends
// it, and decoded by the one that receives it.

// The numbers of the protobuf fields Message.type, Message.snapshot and Snapshot.data.
const (
	typeField     protowire.Number = 1
	snapshotField protowire.Number = 9
	dataField     protowire.Number = 1
)

// filesAllowed is the context of a snapshot message whose state may be kept in a snapshot file. The receiver cannot tell by its own
// feature level, which is that of the state it is about to replace.
const filesAllowed = "files"

// storage is the log as Raft reads it.
type storage struct {
	*raft.MemoryStorage
	loop *loop
}

// Snapshot implements raft.Storage. It always takes a new snapshot, since a member ignores one from before it joined.
func (s storage) Snapshot() (*raftpb.Snapshot, error) {
	l := s.loop
	if l.conf == nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	l.outgoing[l.applied] = outgoing{state: l.freeze(), toFile: l.node.options.SnapshotFiles()}
	return &raftpb.Snapshot{Metadata: l.metadata()}, nil
}

// outgoing is a snapshot on its way to a member.
type outgoing struct {
	state   frozen
	toFile  bool   // The receiver may keep the state in a snapshot file.
	message []byte // Without the state.
}

// sendSnapshot sends Raft's message with the state that storage.Snapshot has frozen for it, and later reports the outcome to Raft.
func (l *loop) sendSnapshot(m *raftpb.Message) {
	n := l.node
	to := m.GetTo()
	index := m.GetSnapshot().GetMetadata().GetIndex()
	o := l.outgoing[index]
	if o.toFile {
		m.Context = []byte(filesAllowed)
	}
	o.message = encodeRaft(m)

	n.options.Cluster.Transport.SendSnapshot(to, o, func(err error) {
		status := raft.SnapshotFailure
		if err == nil {
			status = raft.SnapshotFinish
			n.metrics.SnapshotsSent.Add(1)
		}
		_ = n.post(context.Background(), func(l *loop) { l.raft.ReportSnapshot(to, status) })
	})
}

// WriteTo implements io.WriterTo. The state follows as a second snapshot field, which protobuf merges with the first.
func (o outgoing) WriteTo(to io.Writer) (int64, error) {
	return o.state.stream(to, func(stateBytes int64) []byte {
		dataHead := protowire.AppendTag(nil, dataField, protowire.BytesType)
		dataHead = protowire.AppendVarint(dataHead, uint64(stateBytes))

		head := bytes.Clone(o.message)
		head = protowire.AppendTag(head, snapshotField, protowire.BytesType)
		head = protowire.AppendVarint(head, uint64(len(dataHead))+uint64(stateBytes))
		return append(head, dataHead...)
	})
}

// parseRaft decodes a message of Raft. It returns the state of a snapshot apart, and without copying it.
func parseRaft(body []byte) (m *raftpb.Message, state []byte, err error) {
	snapshotPrefix := []byte{byte(protowire.EncodeTag(typeField, protowire.VarintType)), byte(raftpb.MsgSnap)}
	if bytes.HasPrefix(body, snapshotPrefix) {
		body, state = cutField(body, snapshotField, dataField)
	}

	m = &raftpb.Message{}
	err = proto.Unmarshal(body, m)
	if state == nil {
		state = m.GetSnapshot().GetData()
	}
	return m, state, err
}

// cutField splits a protobuf message into the value of a nested field and the rest. What is malformed stays in the rest.
func cutField(src []byte, path ...protowire.Number) (rest, value []byte) {
	for len(src) > 0 {
		number, kind, length := protowire.ConsumeField(src)
		if length < 0 {
			break
		}
		if number != path[0] || kind != protowire.BytesType {
			rest = append(rest, src[:length]...)
			src = src[length:]
			continue
		}

		_, _, tagLength := protowire.ConsumeTag(src)
		inner, _ := protowire.ConsumeBytes(src[tagLength:])
		src = src[length:]
		if len(path) == 1 {
			value = inner
			continue
		}

		inner, found := cutField(inner, path[1:]...)
		if found != nil {
			value = found
		}
		rest = protowire.AppendTag(rest, number, kind)
		rest = protowire.AppendBytes(rest, inner)
	}
	return append(rest, src...), value
}

// incoming is a snapshot from the leader, ready to be installed.
type incoming struct {
	install func()
	state   storedState
	bytes   int64
	err     error       // Why it cannot be installed. That fails the node only if Raft accepts the snapshot.
	unused  chan string // Gets the name of the snapshot file that is left over, or "".
}

// receiveSnapshot prepares a snapshot, and waits until the loop has installed or ignored it. So there is at most one in memory. It
// writes a large state to a snapshot file, and afterwards deletes the file that is left over: the previous snapshot's, or the new
// one if it was ignored.
func (n *Node) receiveSnapshot(ctx context.Context, from uint64, m *raftpb.Message, state []byte) error {
	select {
	case n.receiving <- struct{}{}:
		defer func() { <-n.receiving }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	metadata := m.GetSnapshot().GetMetadata()
	if metadata.GetIndex() <= uint64(n.metrics.Commit.Load()) { // Raft answers, and installs nothing.
		return n.postFrom(ctx, from, func(l *loop) { l.step(from, m) })
	}

	in := &incoming{state: storedState{inline: state}, bytes: int64(len(state)), unused: make(chan string, 1)}
	in.install, in.err = loadState(state, n.machines)
	if in.err == nil && string(m.Context) == filesAllowed && in.bytes > n.options.SnapshotInlineBytes {
		header := &stateCopy{id: n.id, index: metadata.GetIndex(), term: metadata.GetTerm()}
		var err error
		in.state, _, err = n.store.writeSnapshotFile(ctx, header, copyOf(bytes.NewReader(state)))
		if err != nil {
			return cmp.Or(n.ended(), err)
		}
	}

	if err := n.postFrom(ctx, from, func(l *loop) { l.offer(from, m, in) }); err != nil {
		return err
	}
	unused, err := receive(ctx, n, in.unused)
	n.store.removeSnapshotFile(unused)
	return err
}

// offer gives a snapshot to Raft. There can be two in one step if a receiver has given up waiting; the leader then tries again.
func (l *loop) offer(from uint64, m *raftpb.Message, in *incoming) {
	if l.incoming != nil {
		in.unused <- in.state.file
		return
	}
	l.incoming = in
	l.step(from, m)
}

// dropIncoming releases a snapshot that Raft has ignored.
func (l *loop) dropIncoming() {
	if in := l.incoming; in != nil {
		in.unused <- in.state.file
		l.incoming = nil
	}
}

// install replaces the log and the state by the leader's snapshot. It cancels a running save, and starts one that writes the state
// copy. receiveSnapshot deletes the replaced snapshot file.
func (l *loop) install(metadata *raftpb.SnapshotMetadata) error {
	index := metadata.GetIndex()
	in := l.incoming
	if in.err != nil {
		return fmt.Errorf("the leader's snapshot at %d: %w", index, in.err)
	}

	l.endSave()
	in.install()
	replaced, err := l.store.snapshot(l.node.id, l.hard, metadata, in.state, max(index, l.lastIndex()))
	if err != nil {
		return fmt.Errorf("write the leader's snapshot at %d: %w", index, err)
	}
	in.unused <- replaced
	l.incoming = nil

	if err := l.store.durable.set(index); err != nil {
		return err
	}
	if err := l.memory.ApplySnapshot(&raftpb.Snapshot{Metadata: metadata}); err != nil {
		return err
	}

	// The snapshot does not tell which commands it includes, and proposing one again could apply it twice.
	for _, p := range l.waiting {
		if p.sentIn != 0 && p.sentIn <= metadata.GetTerm() {
			l.answer(p, answer{err: ErrUnknownOutcome})
		}
	}

	l.conf = metadata.ConfState
	l.setApplied(index, metadata.GetTerm())
	l.snapshotIndex = index
	l.snapshotBytes = in.bytes
	l.logBytes = 0
	l.publishMembers()
	l.beginSave(l.newSave())
	l.node.metrics.SnapshotsReceived.Add(1)
	return nil
}
