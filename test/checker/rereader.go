package checker

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// LimitedClient is the client id for which a lab may set quotas. No other client may be throttled.
const LimitedClient = "limited"

// startRereader reads from any offset at any node, with any version and any limits, as consumers do that are far behind. It also
// looks records up by their time. The topic must keep all its records.
func (w *Workload) startRereader() {
	if w.shape == nil {
		return
	}
	var callers []*caller
	for _, n := range w.Lab.Nodes {
		callers = append(callers, &caller{w: w, node: n, id: pick("rereader", LimitedClient)})
	}
	lab.RepeatUntilDone(w.WhileProducing, &w.Reading, time.Second, func() {
		c, partition := pick(callers...), rand.Int32N(int32(len(w.Replicas)))
		if oneIn(4) {
			w.pipeline(c)
		}
		w.reread(c)
		w.checkDivergence(fmt.Sprint("a consumer at node ", c.node.ID), c, partition)
		if found, ok := w.search(c, partition, -1); ok {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.searches = append(w.searches, found)
		}
	})
}

func (w *Workload) reread(c *caller) {
	by, ends := fmt.Sprint("a rereader at node ", c.node.ID), w.Mark().Ends
	req, from := bt.FetchRequest(0, pick[int32](0, 20, 500), w.Topic), map[int32]bt.FetchFrom{}
	req.MinBytes, req.MaxBytes, req.IsolationLevel = pick[int32](0, 1, 1, 10_000), int32(1+upTo(1<<18)), pick[int8](0, 1)
	if oneIn(20) {
		req.MaxBytes = 50 << 20
	}
	if oneIn(4) {
		req.ClusterID = new("only Raft followers are asked for it")
	}
	for _, i := range rand.Perm(len(w.Replicas))[:1+rand.IntN(len(w.Replicas))] {
		p := int32(i)
		from[p] = bt.FetchFrom{Partition: p, Offset: ends[p] - int64(upTo(int(ends[p])+1)), BytesMax: pick(0, int32(1+upTo(1<<16)))}
		part := bt.FetchTopic(w.Topic, from[p]).Partitions[0]
		if oneIn(4) { // These tagged fields are of Raft too.
			part.ReplicaDirectoryID[0], part.HighWatermark = 1, 0
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
	}
	resp, _ := c.call(req, between(4, 18)).(*kmsg.FetchResponse)
	if resp == nil || len(resp.Topics) == 0 {
		return
	}
	if resp.ThrottleMillis > 0 {
		w.Count("fetches throttled", 1)
		if c.id != LimitedClient {
			w.Report("throttled", "%s has no quota, and must wait for %d ms", by, resp.ThrottleMillis)
		}
	}
	total, largest := 0, 0
	for _, p := range resp.Topics[0].Partitions {
		w.Count("records read again", len(w.readFetched(by, p, from[p.Partition].Offset)))
		total, largest = total+len(p.RecordBatches), max(largest, largestBatch(p.RecordBatches))
		if limit := int(from[p.Partition].BytesMax); limit > 0 && len(p.RecordBatches) > limit+largestBatch(p.RecordBatches) {
			w.Report("too large", "%s got %d bytes of a partition with a limit of %d", by, len(p.RecordBatches), limit)
		}
	}
	if total > int(req.MaxBytes)+largest {
		w.Report("too large", "%s got %d bytes with a limit of %d, in batches of up to %d", by, total, req.MaxBytes, largest)
	}
}

// pipeline sends several long polls at once, which end in another order than they are answered in. It may hang up before that.
func (w *Workload) pipeline(c *caller) {
	conn, err := w.dial(c.node.Addr)
	if err != nil {
		return
	}
	defer conn.Close()
	by, ends, wire := fmt.Sprint("a pipeline at node ", c.node.ID), w.Mark().Ends, &bt.Conn{NetConn: conn}
	var readReplies []func() error
	for range 2 + rand.IntN(4) {
		p := rand.Int32N(int32(len(w.Replicas)))
		req := bt.FetchRequest(0, pick[int32](5, 50, 300), w.Topic, bt.FetchFrom{Partition: p, Offset: ends[p], BytesMax: 1 << 16})
		req.MinBytes = pick[int32](1, 1<<16)
		frame, correlation := wire.Frame(req, between(4, 18))
		_ = wire.TrySendFrame(frame) // The read fails too.
		readReplies = append(readReplies, func() error {
			body, err := wire.ReadFrame(time.Second)
			if err != nil {
				return err
			}
			if resp, err := bt.DecodeReply(req, correlation, body); err != nil {
				w.Report("malformed", "%s: %v", by, err)
			} else if topics := resp.(*kmsg.FetchResponse).Topics; len(topics) > 0 {
				w.Count("records read in pipelines", len(w.readFetched(by, topics[0].Partitions[0], ends[p])))
			}
			return nil
		})
	}
	for _, read := range readReplies[:1+rand.IntN(len(readReplies))] {
		if read() != nil {
			return
		}
	}
}

// largestBatch returns the size of the largest produced batch in a response. One that was unpacked is served in several, which have its
// base timestamp and producer, and like Kafka's first batch it may exceed the limits whole.
func largestBatch(raw []byte) (largest int) {
	const baseTimestampAt, producerAt, headerSize = 27, 43, 61
	var origin [2]uint64
	produced := 0
	for len(raw) >= 12 {
		size := 12 + int(binary.BigEndian.Uint32(raw[8:]))
		before := origin
		if len(raw) >= headerSize {
			origin = [2]uint64{binary.BigEndian.Uint64(raw[baseTimestampAt:]), binary.BigEndian.Uint64(raw[producerAt:])}
		}
		// Small batches of one producer often have one timestamp, and are not split.
		if origin != before || produced+size <= splitBatchMin {
			produced = 0
		}

		produced += size
		largest = max(largest, produced)
		raw = raw[min(size, len(raw)):]
	}
	return largest
}

// splitBatchMin is the size from which a batch may be served in several.
const splitBatchMin = 64 << 10

// timeSearch is the answer to a lookup by time.
type timeSearch struct {
	by    string
	asked int64
	found LogSlot // its offset is -1 if no record is that late
}

// search looks up a time near that of a known record. It reports whether the node has found a record.
func (w *Workload) search(c *caller, partition, replicaID int32) (s timeSearch, found bool) {
	w.mu.Lock()
	near := w.stamps[LogSlot{partition, rand.Int64N(w.ackedEnd[partition] + 1)}]
	w.mu.Unlock()
	s = timeSearch{by: fmt.Sprint("a lookup at node ", c.node.ID), asked: max(0, near+pick[int64](-1, 0, 0, 1, 1000))}
	req := bt.ListOffsetsRequest(w.Topic, partition, s.asked)
	req.ReplicaID, req.TimeoutMillis = replicaID, 3000
	resp, _ := c.call(req, between(1, 11)).(*kmsg.ListOffsetsResponse)
	if resp == nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return timeSearch{}, false
	}
	answer := resp.Topics[0].Partitions[0]
	s.found = LogSlot{partition, answer.Offset}
	if answer.Offset < 0 {
		return s, false
	}
	w.Count("lookups by time", 1)
	w.stamp(s.by, s.found, answer.Timestamp)
	if answer.Timestamp < s.asked {
		w.Report("wrong lookup", "%s for time %d found %+v with time %d", s.by, s.asked, s.found, answer.Timestamp)
	}
	return s, true
}

// searchReplica looks up a few times in a replica that is complete. Finding nothing then is an answer too.
func (w *Workload) searchReplica(n *bt.Node, partition int32, end int64) (searches []timeSearch) {
	if w.shape == nil {
		return nil
	}
	c := &caller{w: w, node: n, conn: bt.Dial(w.Lab.T, n.Addr), healthy: true} // The workload may be closed.
	defer c.hangUp()
	w.Await(fmt.Sprintf("node %d has committed partition %d", n.ID, partition), func() bool {
		return c.conn.FetchParts(bt.FetchRequest(12, 0, w.Topic, bt.FetchFrom{Partition: partition, Offset: end}))[0].HighWatermark >= end
	})
	if w.finishSparse == nil && oneIn(3) {
		w.reread(c)
	}
	// No record is later than the one with the largest timestamp, and none before it is as late.
	req := bt.ListOffsetsRequest(w.Topic, partition, -3)
	req.ReplicaID, req.TimeoutMillis = -2, 3000
	if resp := c.call(req, between(7, 11)); Succeeded(resp) {
		latest := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		by, at := fmt.Sprint("the lookup of the largest timestamp at node ", n.ID), LogSlot{partition, latest.Offset}
		w.stamp(by, at, latest.Timestamp)
		searches = append(searches, timeSearch{by, latest.Timestamp, at}, timeSearch{by, latest.Timestamp + 1, LogSlot{partition, -1}})
	}
	for range 3 {
		if s, _ := w.search(c, partition, -2); s.by != "" {
			searches = append(searches, s)
		}
	}
	return searches
}

// stamp records that a slot has a timestamp, on which all must agree.
func (h *History) stamp(by string, at LogSlot, timestamp int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first, ok := h.stamps[at]; ok && first != timestamp {
		h.reportLocked("two timestamps", "%+v has had %d, and has %d for %s", at, first, timestamp, by)
	}
	h.stamps[at] = timestamp
}

func (h *History) searched() []timeSearch {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.searches
}

// checkSearches verifies that no lookup has passed over a record. has tells the offsets below end that were in the log meanwhile.
func (h *History) checkSearches(searches []timeSearch, partition int32, end int64, has func(offset int64) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range searches {
		for at := (LogSlot{partition, 0}); s.found.Partition == partition && at.Offset < end && at != s.found; at.Offset++ {
			if h.stamps[at] >= s.asked && has(at.Offset) {
				h.reportLocked("wrong lookup", "%s for time %d found %+v, but %+v has time %d", s.by, s.asked, s.found, at, h.stamps[at])
				break
			}
		}
	}
}
