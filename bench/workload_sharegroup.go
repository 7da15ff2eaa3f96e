package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
)

// This file has the workloads Q1 to Q4, in which a share group (KIP-932) drains one filled partition over raw connections.
// Settings.Readers is the number of its members. A shareConsumer is the worker that fetches for one member until the measurement's
// gate closes.

// The roles of the parts of Q1 to Q4.
const (
	RoleShare      = "share"       // readers are the members of a share group
	RolePlainFetch = "plain fetch" // the same backlog by Fetch, for comparison
)

const (
	versionShareFetch = 2 // has acquire modes, from Kafka 4.2 on
	shareWaitMs       = 100
	shareLocks        = "4000" // the most that a broker allows by default
	acknowledgeAccept = 1
)

func shareWorkloads() []Workload {
	drain := func(consumers, perFetch int) Settings {
		return with(saturated(), func(s *Settings) {
			s.Role = RoleShare
			s.Size = 100
			s.Readers = consumers
			s.PerFetch = perFetch
			s.Duration = 40 * time.Second
			if perFetch == 1 {
				s.Bytes = 1 * gb
			}
		})
	}
	workload := func(id string, parts ...Settings) Workload {
		s := parts[0]
		summary := fmt.Sprintf("share group on 1 partition of 100 B x 100: %s, %s a fetch",
			plural(s.Readers, "consumer"), plural(s.PerFetch, "record"))
		if len(parts) > 1 {
			summary += "; and a plain Fetch of the same"
		}
		return Workload{ID: id, Summary: summary, parts: parts, run: runShare, reads: true,
			accepts: without(fetching(), "partitions"), name: func(s Settings) string { return s.Role }}
	}

	plain := with(drain(1, 0), func(s *Settings) { s.Role = RolePlainFetch })
	return []Workload{workload("Q1", drain(1, 500), plain), workload("Q2", drain(20, 500)),
		workload("Q3", drain(1, 1)), workload("Q4", drain(20, 1))}
}

// runShare measures a share group that drains a backlog, until it is empty or the time is up. A separate group warms the broker
// up.
func runShare(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	if s.Role == RolePlainFetch {
		return runFetch(ctx, r, s)
	}
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	ends, err := r.fill(ctx, l, r.fillBytes(s))
	if err != nil {
		return nil, err
	}

	if s.Warmup > 0 {
		if _, err := r.drain(ctx, l, ends[0], "warm", s.Warmup); err != nil {
			return nil, err
		}
	}
	f, err := r.drain(ctx, l, ends[0], "measured", s.Duration)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, s)
	return []*Figures{f}, nil
}

// drain measures a new group on a partition that holds the given number of records, for at most duration unless that is 0. It then
// checks that the lag reported by the broker matches what the members accepted. suffix ends the group's name.
func (r *runner) drain(ctx context.Context, l *rawLoad, records int64, suffix string, duration time.Duration) (*Figures, error) {
	connected, disconnect := context.WithCancel(ctx)
	defer disconnect()

	r.phase = "forming the group"
	g := &shareGroup{name: l.topic.name + "-" + suffix, delivered: make([]atomic.Uint64, records/64+1), records: records}
	g.left.Store(records)
	defer g.delete(ctx, r)
	if err := g.form(connected, r, l); err != nil {
		return nil, fmt.Errorf("share group %s, which needs a broker like Kafka 4.2: %w", g.name, err)
	}

	m := r.newMeasurement(Settings{Duration: duration})
	for _, member := range g.members {
		conn, err := r.options.Dialer.Dial(connected, l.topic.leaders[0])
		if err != nil {
			return nil, err
		}
		c := &shareConsumer{group: g, conn: conn, clock: r.clock, gate: m.gate,
			check: checker{content: l.content, unpack: kgo.DefaultDecompressor()}}
		c.prepare(member, l.settings.PerFetch)
		m.readers = append(m.readers, c)
	}
	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}

	each := func(bytes int64) float64 { return ratio(float64(bytes), float64(f.Fetched.Records)) }
	f.Extras = []Extra{
		{"record batches, per record", each(g.batchBytes.Load()), "bytes"},
		{"responses, per record", each(f.Fetched.ReceivedBytes), "bytes"},
		{"requests, per record", each(f.Fetched.SentBytes), "bytes"},
	}
	if f.Fetched.Records == 0 {
		// A short warm-up can end before the first ShareFetch, and a group has no lag in a partition that it has never fetched.
		return f, nil
	}
	return f, g.awaitLag(ctx, l.topic, records-f.Fetched.Records)
}

// shareGroup is the state shared by the consumers of one measurement.
type shareGroup struct {
	name        string
	coordinator *wire.Conn
	members     []string
	topicID     [16]byte

	records    int64           // in the partition
	left       atomic.Int64    // Records not yet delivered to any consumer.
	delivered  []atomic.Uint64 // a bit for each offset
	batchBytes atomic.Int64    // Bytes of record batches received.
}

// form returns when every member is assigned the partition. Members send no heartbeats after that: fetching needs none.
func (g *shareGroup) form(ctx context.Context, r *runner, l *rawLoad) error {
	if err := g.configure(ctx, r, kmsg.IncrementalAlterConfigOpSet); err != nil {
		return err
	}
	address, err := r.awaitCoordinator(ctx, coordinatorOfGroup, g.name,
		func(address string) error { return r.probeCoordinator(ctx, address, g.name) })
	if err != nil {
		return err
	}
	g.coordinator, err = r.options.Dialer.Dial(ctx, address)
	if err != nil {
		return err
	}

	epochs := map[string]int32{} // Members that have no assignment yet.
	for i := range l.settings.Readers {
		id := fmt.Sprintf("bench%016dA", i) // As long as a real client's member ID.
		g.members = append(g.members, id)
		epochs[id] = 0
	}
	for deadline := time.Now().Add(adminTimeout); len(epochs) > 0; time.Sleep(pollEvery) {
		for id, epoch := range epochs {
			res, err := g.heartbeat(id, epoch, l.topic.name)
			switch {
			case err != nil && !kerr.IsRetriable(err):
				return err
			case time.Now().After(deadline):
				return errors.New("its members are not assigned the partition")
			case err != nil: // The next pass tries again.
			case res.Assignment != nil && len(res.Assignment.TopicPartitions) > 0:
				g.topicID = res.Assignment.TopicPartitions[0].TopicID
				delete(epochs, id)
			default:
				epochs[id] = res.MemberEpoch
			}
		}
	}
	return nil
}

// configure sets the group's configs, or deletes them. The partition is filled before the group exists, so the group must begin at the log
// start. The higher limit on locks lets more records be acquired at a time.
func (g *shareGroup) configure(ctx context.Context, r *runner, op kmsg.IncrementalAlterConfigOp) error {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Op: op, Value: new("earliest")},
			{Name: "share.partition.max.record.locks", Op: op, Value: new(shareLocks)}}}}}
	res, err := req.RequestWith(ctx, r.client)
	for i := 0; err == nil && i < len(res.Resources); i++ {
		err = kerr.ErrorForCode(res.Resources[i].ErrorCode)
	}
	return err
}

func (g *shareGroup) heartbeat(member string, epoch int32, topics ...string) (*kmsg.ShareGroupHeartbeatResponse, error) {
	res, err := wire.Call[*kmsg.ShareGroupHeartbeatResponse](g.coordinator,
		&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: g.name, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics})
	if err != nil {
		return nil, err
	}
	return res, kerr.ErrorForCode(res.ErrorCode)
}

// delete removes the group and its configs. Errors are ignored, since they do not affect the figures.
func (g *shareGroup) delete(ctx context.Context, r *runner) {
	for _, member := range g.members {
		_, _ = g.heartbeat(member, -1) // This epoch leaves the group.
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	_, _ = r.adm.DeleteGroups(ctx, g.name)
	_ = g.configure(ctx, r, kmsg.IncrementalAlterConfigOpDelete)
}

// awaitLag returns once the broker reports the wanted lag, or fails after stallMax.
func (g *shareGroup) awaitLag(ctx context.Context, t *topic, want int64) error {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: t.name, Partitions: []int32{0}}}}}}
	for deadline := time.Now().Add(stallMax); ; time.Sleep(pollEvery) {
		res, err := wire.Call[*kmsg.DescribeShareGroupOffsetsResponse](g.coordinator, req)
		if err != nil {
			return err
		}

		lag := int64(-1)
		if len(res.Groups) == 1 && len(res.Groups[0].Topics) == 1 && len(res.Groups[0].Topics[0].Partitions) == 1 {
			lag = res.Groups[0].Topics[0].Partitions[0].Lag
		}
		if lag == want {
			return nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("share group %s has a lag of %d, but %d records were not accepted", g.name, lag, want)
		}
	}
}

// shareConsumer fetches in a loop. Each ShareFetch accepts the records that the previous one acquired.
type shareConsumer struct {
	tally
	group   *shareGroup
	conn    *wire.Conn
	clock   clock
	gate    *gate
	check   checker
	request *kmsg.ShareFetchRequest
}

// prepare builds the member's ShareFetch request for perFetch records, which run sends again and again. It asks for no more bytes than
// the records need, so that no broker reads further ahead than it must.
func (c *shareConsumer) prepare(member string, perFetch int) {
	batch := c.check.content
	batches := (perFetch + len(batch.values) - 1) / len(batch.values)
	c.request = &kmsg.ShareFetchRequest{Version: versionShareFetch, GroupID: &c.group.name,
		MemberID: &member, MaxWaitMillis: shareWaitMs, MinBytes: 1,
		MaxBytes: int32(min((batches+1)*batch.plain, math.MaxInt32)), MaxRecords: int32(perFetch), BatchSize: int32(perFetch),
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.group.topicID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}}
	if perFetch < len(batch.values) {
		c.request.ShareAcquireMode = 1 // record_limit; in the default mode the broker would acquire whole batches.
	}
}

// run fetches until the group has received every record or the gate closes, and then closes its session. It updates its tally only
// when it has received records, so that empty fetches at the end do not lengthen the measured time.
func (c *shareConsumer) run(ctx context.Context) error {
	accepts := &c.request.Topics[0].Partitions[0].AcknowledgementBatches
	accept := []int8{acknowledgeAccept}
	var counted counts
	for c.group.left.Load() > 0 && c.gate.take(0) {
		got, err := c.fetch()
		*accepts = (*accepts)[:0]
		// backedOff sleeps and returns true if the error is worth a retry.
		if errors.Is(err, errShareSession) || (err != nil && !backedOff(ctx, err)) {
			return err
		}
		records, err := c.verify(got)
		if err != nil {
			return err
		}

		for _, a := range got.AcquiredRecords {
			*accepts = append(*accepts, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.FirstOffset,
				LastOffset: a.LastOffset, AcknowledgeTypes: accept})
		}

		if records > 0 {
			// These are totals so far. The session epoch rises by one with each request.
			total := counts{requests: int64(c.request.ShareSessionEpoch), records: counted.records + records,
				sentBytes: c.conn.Sent, recvBytes: c.conn.Received}
			total.payloadBytes = total.records * int64(c.check.content.plain) / int64(len(c.check.content.values))
			c.add(total.minus(counted), c.clock.now())
			c.group.left.Add(-records)
			c.group.batchBytes.Add(int64(len(got.Records)))
			counted = total
		}
	}

	if c.request.ShareSessionEpoch == 0 { // Nothing was fetched, so there is no session.
		return nil
	}
	c.request.ShareSessionEpoch = -1 // This epoch closes the session, after the last records are accepted.
	_, err := c.fetch()
	return err
}

var errShareSession = errors.New("the share session or an acknowledgement failed")

// fetch sends the request. Only the partition's error can be retriable; a failed session or acknowledgement fails the run.
func (c *shareConsumer) fetch() (got kmsg.ShareFetchResponseTopicPartition, err error) {
	res, err := wire.Call[*kmsg.ShareFetchResponse](c.conn, c.request)
	if err != nil {
		return got, err
	}
	c.request.ShareSessionEpoch++
	if len(res.Topics) > 0 && len(res.Topics[0].Partitions) > 0 {
		got = res.Topics[0].Partitions[0]
	}
	if res.ErrorCode != 0 || got.AcknowledgeErrorCode != 0 {
		return got, fmt.Errorf("%w: %w", errShareSession, kerr.ErrorForCode(cmp.Or(res.ErrorCode, got.AcknowledgeErrorCode)))
	}
	return got, kerr.ErrorForCode(got.ErrorCode)
}

// verify checks that the acquired records are in the response, are what was produced, and were never delivered before. It returns
// their number.
func (c *shareConsumer) verify(got kmsg.ShareFetchResponseTopicPartition) (records int64, err error) {
	rest := got.Records
	var from, next int64 // The offsets of the batch that was checked last are [from, next).
	for _, a := range got.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			for offset >= next {
				h, _, size, err := wire.ParseBatch(rest)
				if err != nil || size == 0 {
					return 0, errors.Join(err, fmt.Errorf("offset %d is acquired, but not in the response", offset))
				}
				_, count, _, err := c.check.batch(rest, h.BaseOffset)
				if err != nil {
					return 0, err
				}
				rest = rest[size:]
				from, next = h.BaseOffset, h.BaseOffset+count
			}

			bit := uint64(1) << (offset & 63)
			if offset < from || offset >= c.group.records || a.DeliveryCount != 1 || c.group.delivered[offset/64].Or(bit)&bit != 0 {
				return 0, fmt.Errorf("offset %d, with delivery count %d, is delivered twice or is not in the response",
					offset, a.DeliveryCount)
			}
			records++
		}
	}
	return records, nil
}
