//go:build sim

package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/sim/complaint"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// specimen is a partition of several segments, in which it is known what a consumer with read_committed gets at each offset.
type specimen struct {
	lab.Partition
	s          *simulation
	replicas   []*bt.Node
	committed  []bt.Record // in order
	retried    []bt.Record // sent again without a producer id, so the log may also have them at earlier offsets
	end        int64       // the offset after the last append, which is a committed record
	compacted  bool
	oldClients bool // its transactional producers predate KIP-890
	corrupt    map[*bt.Node][]intact.Range
}

func idsOf(nodes []*bt.Node) (ids []int32) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

func shuffled[T any](all []T) []T {
	all = slices.Clone(all)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// newSpecimen returns a partition that first leads. The clocks may be an hour ahead from then on, which makes most segments old.
func (s *simulation) newSpecimen(first *bt.Node, replicas int) *specimen {
	p := &specimen{s: s, replicas: append([]*bt.Node{first}, shuffled(s.Others(first))[:replicas-1]...), corrupt: map[*bt.Node][]intact.Range{}}
	p.Partition = lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, map[string]string{
		"min.insync.replicas": "1", "flush.messages": "1", "segment.ms": "100", "min.cleanable.dirty.ratio": "0", "file.delete.delay.ms": "0",
	}, idsOf(p.replicas))}
	first.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
	p.oldClients = rand.IntN(2) == 0
	p.fill(4 + rand.IntN(5))
	if rand.IntN(4) > 0 {
		s.noteFault("clock jump", complaint.AllNodes)
		for _, n := range s.Nodes {
			n.Host().SetClock(time.Hour)
		}
		p.restart(p.replicas...) // Only a start believes the new time at once.
	}
	p.fill(1 + rand.IntN(2))
	return p
}

func (p *specimen) restart(nodes ...*bt.Node) {
	for _, n := range nodes {
		n.Stop(p.T)
		p.s.start()
		p.s.awaitInSync()
	}
}

// fill writes plain batches and the interleaved transactions of two producers, which span segments. It leaves none open.
func (p *specimen) fill(segments int) {
	coordinator := bt.Dial(p.T, p.Controller(p.T, p.Nodes[0]).Addr)
	defer coordinator.NetConn.Close()
	producers, open := []*bt.Transactor{coordinator.NewTransactor(p.Topic), coordinator.NewTransactor(p.Topic)}, map[*bt.Transactor][]bt.Record{}
	endVersion := int16(5)
	if p.oldClients {
		endVersion = 3
	}
	finish := func(x *bt.Transactor) {
		if open[x] == nil {
			return
		}
		commit := rand.IntN(2) == 0
		p.Await("the transaction ends", func() bool { return x.End(endVersion, commit) == bt.ErrNone })
		x.AwaitState(map[bool]string{true: "CompleteCommit", false: "CompleteAbort"}[commit])
		if commit {
			p.committed = append(p.committed, open[x]...)
		}
		delete(open, x)
	}
	for range segments {
		for range 2 + rand.IntN(10) {
			switch x := bt.Pick(producers...); rand.IntN(4) {
			case 0:
				p.committed = append(p.committed, p.write(nil)...)
			case 1:
				finish(x)
			default:
				open[x] = append(open[x], p.write(x)...)
			}
		}
		time.Sleep(150 * time.Millisecond) // The segment grows old enough to be rolled.
	}
	for _, x := range producers {
		finish(x)
	}
	p.committed = append(p.committed, p.write(nil)...)
	slices.SortFunc(p.committed, func(a, b bt.Record) int { return int(a.Offset - b.Offset) })
}

// write appends a batch, in a transaction unless x is nil, and returns its records.
func (p *specimen) write(x *bt.Transactor) (records []bt.Record) {
	for range 1 + rand.IntN(3) {
		value := fmt.Sprint(rand.Uint32(), strings.Repeat("v", bt.Pick(0, 100, 3000)))
		records = append(records, keyed(fmt.Sprint("key ", rand.IntN(20)), []byte(value)))
	}
	batch := bt.NewBatch(records...).Compressed(bt.Pick(bt.None, bt.None, bt.Snappy, bt.Snappy, bt.LZ4, bt.Gzip, bt.Zstd))
	var transaction *string
	if x != nil {
		transaction, batch.Attributes = &x.ID, batch.Attributes|bt.TransactionalBit
		batch.Idempotent(x.ProducerID, x.Epoch, x.Sequences[0])
		x.Sequences[0] += int32(len(records))
	}
	version := int16(12)
	if x != nil && p.oldClients {
		version = 9
		p.Await("the partition is added", func() bool { return x.Add() == bt.ErrNone })
	}
	req := bt.ProduceRequest(version, -1, p.Topic, bt.Part{Records: batch.Encode()})
	req.TransactionID = transaction
	attempts := 0
	p.Await("the batch is taken", func() bool {
		leader := p.CurrentLeader()
		if leader == nil {
			return false
		}
		attempts++
		answer := leader.Request(p.T, req, version).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		p.end = answer.BaseOffset + int64(len(records))
		return answer.ErrorCode == bt.ErrNone
	})
	for i := range records {
		records[i].Offset = p.end - int64(len(records)-i)
	}
	if x == nil && attempts > 1 {
		p.retried = append(p.retried, records...)
	}
	return records
}

func (p *specimen) shard() model.ShardID { return model.ShardID{Topic: p.Topic.ID} }

func (p *specimen) compact() {
	p.compacted = true
	p.SetConfig("cleanup.policy", "compact")
}

// read fetches from a node with read_committed, and returns the next offset. The node may refuse, but an answer must be correct.
func (p *specimen) read(n *bt.Node, from int64) (next int64) {
	conn, err := bt.DialTCP(n.Addr)
	if err != nil {
		return from
	}
	defer conn.Close()
	resp, _ := (&bt.Conn{NetConn: conn}).Try(bt.CommittedFetch(p.Topic, bt.FetchFrom{Offset: from}), 12).(*kmsg.FetchResponse)
	if resp == nil || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != bt.ErrNone {
		return from
	}
	got, next, err := bt.Delivered(resp.Topics[0].Partitions[0], from)
	if err != nil {
		p.T.Errorf("node %d serves %s from offset %d: %v", n.ID, p.Topic.Name, from, err)
	}
	got = slices.DeleteFunc(got, p.isDuplicate)
	for i, want := range p.committed {
		sameKey := func(later bt.Record) bool { return string(later.Key) == string(want.Key) }
		switch {
		case len(got) > 0 && got[0].Offset == want.Offset && string(got[0].Value) == string(want.Value):
			got = got[1:]
		case len(got) > 0 && got[0].Offset <= want.Offset:
		case want.Offset >= from && want.Offset < next && !(p.compacted && slices.ContainsFunc(p.committed[i+1:], sameKey)):
			p.T.Errorf("lost: node %d skips the committed offset %d of %s", n.ID, want.Offset, p.Topic.Name)
			return next
		}
	}
	if len(got) > 0 {
		p.T.Errorf("aborted read: node %d serves offset %d of %s, which was not committed", n.ID, got[0].Offset, p.Topic.Name)
	}
	return next
}

func (p *specimen) isDuplicate(r bt.Record) bool {
	return slices.ContainsFunc(p.retried, func(taken bt.Record) bool {
		return r.Offset < taken.Offset && string(r.Value) == string(taken.Value)
	})
}

// startReading reads at random until stop is called. A read finds corruption sooner than the scrubber does.
func (p *specimen) startReading() (stop func()) {
	stopped, done := false, make(chan struct{})
	go func() {
		defer close(done)
		for ; !stopped; time.Sleep(rand.N(600 * time.Millisecond)) {
			p.read(bt.Pick(p.Nodes...), rand.Int64N(p.end))
		}
	}()
	return func() { stopped = true; <-done }
}

// readWhileDamaged lets some time pass, in which the caller keeps damage from being repaired. Before and after, it reads from
// every offset at every replica.
func (p *specimen) readWhileDamaged(span time.Duration) {
	for _, pause := range []time.Duration{0, span} {
		time.Sleep(pause)
		for _, n := range p.replicas {
			for from := int64(0); from < p.end && n.Alive() && !p.T.Failed(); from++ {
				if p.read(n, from) > from {
					p.s.run.Counts["committed reads served during damage"]++
				} else {
					p.s.run.Counts["committed reads refused during damage"]++
				}
			}
		}
	}
}

// verify expects every replica to be repaired, to serve all committed records, and to take new ones.
func (p *specimen) verify() {
	p.s.awaitInSync()
	p.s.awaitIntact(p.Nodes...)
	p.s.judgeLosses()
	p.committed = append(p.committed, p.write(nil)...)
	for _, n := range p.replicas {
		for next := int64(0); next < p.end && !p.T.Failed(); {
			from := next
			p.Await(fmt.Sprintf("node %d serves offset %d of %s", n.ID, from, p.Topic.Name), func() bool {
				next = p.read(n, from)
				return next > from
			})
		}
	}
}

// claim reports whether the bytes [from, to) of a segment may be corrupted, which they may if the other replicas have the same offsets
// intact. Adjacent appends count too, since the bounds of a corrupt header are not known.
func (p *specimen) claim(n *bt.Node, path string, from, to int64) bool {
	if p.s.isOnlyCopy(n, path, from, to) { // A coordinator that takes over during a stop writes its markers again.
		return false
	}

	appends := appendsOf(n, p.shard())
	hit := intact.Range{Base: 0, End: math.MaxInt64}
	for _, a := range appends {
		if a.path < path || a.path == path && a.To <= from {
			hit.Base = max(hit.Base, a.End-1)
		} else if a.path > path || a.From >= to {
			hit.End = min(hit.End, a.Base+1)
		}
	}
	for _, a := range appends { // A compaction's output repeats the offsets of the files before it, until those are removed.
		if a.path == path && a.From < to && from < a.To {
			hit = intact.Range{Base: min(hit.Base, a.Base), End: max(hit.End, a.End)}
		}
	}
	if slices.ContainsFunc(p.Others(n), func(other *bt.Node) bool { return slices.ContainsFunc(p.corrupt[other], hit.Overlaps) }) {
		return false
	}
	p.corrupt[n] = append(p.corrupt[n], hit)
	return true
}

// sealedSegments lists the segments of a replica but the last.
func (p *specimen) sealedSegments(n *bt.Node) []string {
	paths := segmentsOfTopic(n, p.Topic.ID)
	return paths[:max(len(paths)-1, 0)]
}
