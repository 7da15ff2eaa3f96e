package sharestate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/rpc"
	"millrace/node/work"
)

// Options holds the dependencies of a Log. All are required.
type Options struct {
	Node       *node.Node
	Partitions *partition.Service
	Logger     *slog.Logger
	// StateEpoch returns a share-partition's state epoch in this node's group store.
	StateEpoch func(group string, id model.ShardID) (epoch int64, exists bool)
}

// Log reads and writes the state topic for this node. It is safe for concurrent use.
type Log struct {
	o        Options
	ctx      context.Context
	stop     context.CancelFunc
	keepers  [node.ShareStatePartitions]keeper
	loop     *work.Serial // serves calls and sweeps
	sweepDue chan struct{}
	client   func() *partition.Client

	mu      sync.Mutex // Keeps goroutines from starting after Close.
	running sync.WaitGroup
}

// writeRequest asks the leader of a partition to merge entries and append the result.
type writeRequest struct {
	Shard   model.ShardID
	Entries []Entry
}

// writeResponse returns the entries with Refused set, and with each seal replaced by the stored state.
type writeResponse struct{ Entries []Entry }

var writeCall = rpc.Method[writeRequest, writeResponse]{Name: "share.write"}

var errNoTopic = errors.New(node.ShareStateTopic + " does not exist")

// Start serves the partitions that this node leads, until Close.
func Start(o Options) *Log {
	l := &Log{o: o, loop: work.NewSerial(), sweepDue: make(chan struct{}, 1)}
	l.ctx, l.stop = context.WithCancel(context.Background())
	l.client = sync.OnceValue(func() *partition.Client { return o.Partitions.NewClient(l.loop, nil, nil) })
	writeCall.Handle(o.Node.RPC, func(*writeRequest) work.Loop {
		if l.ctx.Err() != nil {
			return nil
		}
		return l.loop
	}, l.serve)
	l.spawn(l.sweepForever)
	return l
}

// Close ends the service. Writers must have ended.
func (l *Log) Close() {
	l.mu.Lock()
	l.stop()
	l.mu.Unlock()
	l.running.Wait()
	l.loop.Close()
}

func (l *Log) spawn(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.running.Go(f)
	}
}

func (l *Log) serve(q writeRequest, _ bool, reply func(writeResponse, error)) {
	p, err := l.find(new(l.o.Node.Lookup()), q.Shard.Partition)
	if err != nil || p.Topic.ID != q.Shard.Topic {
		reply(writeResponse{}, rpc.ErrRetry)
		return
	}
	entries := cloneEntries(q.Entries)
	s := partition.NewSubmission(l.client(), func(r partition.AppendResponse, err error) { reply(writeResponse{entries}, outcome(r, err)) })
	if err := l.write(p, q.Shard.Partition, s, entries); err != nil {
		reply(writeResponse{}, err)
	}
}

func outcome(r partition.AppendResponse, err error) error {
	if r.Full {
		return rpc.ErrRetry
	}
	return err
}

// find returns a partition of the state topic that this node leads. With node.ErrNotLeader, the result's Topic is still set.
func (l *Log) find(lookup *node.Lookup, index int32) (node.Partition, error) {
	t := l.o.Node.Image().TopicByName([]byte(node.ShareStateTopic))
	if t == nil || !node.IsInternal(t) || index >= node.ShareStatePartitions {
		return node.Partition{}, errNoTopic
	}
	return lookup.Partition(l.o.Node.OwnRef(t.ID), index)
}

// Prepare creates the topic if it is missing, and returns it.
func (l *Log) Prepare(ctx context.Context) (*cluster.Topic, error) {
	n := l.o.Node
	t := n.Image().TopicByName([]byte(node.ShareStateTopic))
	if t == nil {
		if n.Clustered() && len(n.Image().Brokers()) < min(3, len(n.Raft.Members())) {
			return nil, fmt.Errorf("%s would get too few replicas: start the cluster's other initial nodes", node.ShareStateTopic)
		}
		command := cluster.CreateTopics{Time: time.Now(), Topics: []cluster.NewTopic{n.AutoTopic(node.ShareStateTopic)}}
		results, err := n.CreateTopics(ctx, command, false)
		if err == nil {
			err = results[0].Err()
		}
		t = n.Image().TopicByName([]byte(node.ShareStateTopic))
		if t == nil { // Only this matters: err may just mean that another node created it first.
			return nil, fmt.Errorf("create %s: %w", node.ShareStateTopic, errors.Join(err, errNoTopic))
		}
	}
	if !node.IsInternal(t) {
		return nil, fmt.Errorf("share groups keep their state in %s, which is an ordinary topic here: delete it", t.Name)
	}
	return t, nil
}

// Seal fences earlier leaders of some share-partitions, and fills each seal with the newest state or sets Refused. It blocks
// until every partition of the topic has answered, or ctx ends.
func (l *Log) Seal(ctx context.Context, seals []Entry) error {
	t, err := l.Prepare(ctx)
	if err != nil {
		return err
	}
	var answers [node.ShareStatePartitions]writeResponse
	var errs [node.ShareStatePartitions]error
	var calls sync.WaitGroup
	sent := cloneEntries(seals)
	for i := range answers {
		calls.Go(func() {
			id := model.ShardID{Topic: t.ID, Partition: int32(i)}
			answers[i], errs[i] = writeCall.Await(ctx, l.o.Node.RPC, l.o.Node.RPC.Leader(id), writeRequest{id, sent})
		})
	}
	calls.Wait()
	for i, answer := range answers {
		if errs[i] != nil {
			return fmt.Errorf("cannot write to %s-%d; it needs a leader, enough in-sync replicas and disk space: %w", t.Name, i, errs[i])
		}
		for j := range seals {
			stored := &answer.Entries[j]
			seals[j].Refused = seals[j].Refused || stored.Refused || !seals[j].merge(stored)
		}
	}
	return nil
}
