package checker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/lab"
)

const (
	workersKilled = "workers killed"
	workersFrozen = "workers frozen"

	workerSession = 1500 * time.Millisecond
)

// Chain copies numbers from topic to topic, committing the consumed offsets in each transaction. The first stage is a classic
// group with producers from before and after KIP-890, the second a KIP-848 group. Every topic must hold each number once, in
// order, and in its original partition.
type Chain struct {
	*Workload             // the first topic, which owns the workers and has all anomalies
	Topics    []*Workload // a group is named like the topic that it reads
	sent      []int64     // by partition
	read      [][]chainPosition
}

// chainPosition is the progress of a partition's reader.
type chainPosition struct{ number, offset atomic.Int64 }

func StartChain(l *lab.Lab) *Chain {
	c := &Chain{Topics: []*Workload{NewWorkload(l, 1, nil), NewWorkload(l, 1, nil), NewWorkload(l, 1, nil)}}
	c.Workload, c.sent = c.Topics[0], make([]int64, len(c.Topics[0].Replicas))
	for i, topic := range c.Topics {
		read := make([]chainPosition, len(c.sent))
		c.read = append(c.read, read)
		previous := make([]*kgo.Record, len(c.sent))
		topic.readCommitted(func(r *kgo.Record) {
			number, _ := strconv.ParseInt(string(r.Value), 10, 64)
			read[r.Partition].offset.Store(r.Offset + 1)
			if last := read[r.Partition].number.Swap(number); number != last+1 {
				c.Report("not exactly once", "partition %d of %s, topic %d of the chain, has %s after %s", r.Partition, topic.Topic.Name, i,
					origin(r), origin(previous[r.Partition]))
			}
			previous[r.Partition] = r
		})
	}
	c.shortenSessions(c.Topics[1].Topic.Name)
	for i := range 2 {
		c.startWorkers(0, i, i == 0)
		c.startWorkers(1, i, false, kgo.ServerSideBalancer())
	}
	source := c.Client(kgo.DefaultProduceTopic(c.Topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	lab.RepeatUntilDone(c.WhileProducing, &c.Producing, l.Paced(30*time.Millisecond), func() {
		p := rand.IntN(len(c.sent))
		c.sent[p]++
		source.Produce(c.WhileOpen, &kgo.Record{Partition: int32(p), Value: fmt.Append(nil, c.sent[p])}, nil)
	})
	return c
}

// origin describes who wrote a number and when. That distinguishes a read of an aborted transaction from a double commit.
func origin(r *kgo.Record) string {
	if r == nil {
		return "nothing"
	}
	return fmt.Sprintf("%s (offset %d, producer %d, epoch %d, written %s)",
		r.Value, r.Offset, r.ProducerID, r.ProducerEpoch, r.Timestamp.Format("15:04:05.000"))
}

func (c *Chain) shortenSessions(group string) {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "consumer.session.timeout.ms", Value: new(fmt.Sprint(workerSession.Milliseconds()))},
			{Name: "consumer.heartbeat.interval.ms", Value: new("200")}}}}}
	c.Await("the group has short sessions", func() bool {
		return c.Lab.Nodes[0].Request(c.Lab.T, req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
}

// WorkerOptions returns the options of a client that copies one stage's topic to the next. The balancer is eager, because a
// cooperative member of franz-go 1.22.3 that is expelled during a JoinGroup keeps its positions, and copies again the records
// that another member has committed meanwhile.
func (c *Chain) WorkerOptions(stage, index int, old bool, more ...kgo.Opt) []kgo.Opt {
	from, to := c.Topics[stage].Topic.Name, c.Topics[stage+1]
	options := to.transactional(fmt.Sprint(from, "-", index), old,
		kgo.ConsumerGroup(from), kgo.ConsumeTopics(from), kgo.Balancers(kgo.StickyBalancer()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second/4),
		kgo.SessionTimeout(workerSession), kgo.HeartbeatInterval(200*time.Millisecond), kgo.RebalanceTimeout(2*workerSession))
	return append(options, more...)
}

// startWorkers runs one worker after another under a transactional id. The workers are alternately killed and frozen.
func (c *Chain) startWorkers(stage, index int, old bool, more ...kgo.Opt) {
	life := index
	lab.RepeatUntilDone(c.WhileOpen, &c.Reading, 20*time.Millisecond, func() {
		life++
		w := &chainWorker{Chain: c, freezes: life%2 == 0}
		w.alive, w.kill = context.WithCancel(c.WhileOpen)
		defer w.kill()
		w.requestsLeft.Store(20 + rand.Int64N(min(50*int64(life), 1000)))
		options := append(c.WorkerOptions(stage, index, old, more...), kgo.Dialer(w.dial), kgo.WithContext(w.alive))
		s, err := kgo.NewGroupTransactSession(options...)
		if err != nil {
			c.Report("client", "%v", err)
			return
		}
		defer s.Close()
		for w.copy(s) {
			time.Sleep(c.Lab.Paced(50 * time.Millisecond))
		}
		w.kill()
	})
}

// chainWorker is one run of a worker. At a random request it dies silently, or freezes for longer than its session timeout.
type chainWorker struct {
	*Chain
	alive        context.Context
	kill         context.CancelFunc
	freezes      bool
	requestsLeft atomic.Int64
	thaws        atomic.Int64 // Unix nanoseconds
}

// copy runs one transaction, and aborts one in ten.
func (w *chainWorker) copy(s *kgo.GroupTransactSession) bool {
	records := s.PollRecords(w.alive, 200).Records()
	if len(records) == 0 {
		return w.alive.Err() == nil
	}
	defer time.AfterFunc(transactionPatience, w.kill).Stop()
	if s.Begin() != nil {
		return false
	}
	for i, r := range records {
		records[i] = &kgo.Record{Partition: r.Partition, Value: r.Value}
	}
	if !ProduceAll(w.alive, s.Client(), records) {
		return false
	}
	_, err := s.End(w.alive, rand.IntN(10) > 0)
	if w.freezes && w.requestsLeft.Load() < -300 { // it thawed long ago
		return false
	}
	return err == nil
}

func (w *chainWorker) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return workerConn{c, w}, nil
}

type workerConn struct {
	net.Conn
	w *chainWorker
}

func (c workerConn) Write(frame []byte) (int, error) {
	w := c.w
	if w.requestsLeft.Add(-1) == 0 && w.WhileProducing.Err() == nil {
		if w.freezes {
			w.thaws.Store(time.Now().Add(workerSession * 3 / 2).UnixNano())
			w.Count(workersFrozen, 1)
		} else {
			w.kill()
			w.Count(workersKilled, 1)
		}
	}
	time.Sleep(time.Until(time.Unix(0, w.thaws.Load())))
	if w.alive.Err() != nil {
		return 0, net.ErrClosed
	}
	c.SetWriteDeadline(time.Time{}) // a thawed process still sends its pending request
	return c.Conn.Write(frame)
}

// AwaitOutput waits until more numbers have passed the whole chain.
func (c *Chain) AwaitOutput() {
	last := &c.read[len(c.read)-1][0].number
	before := last.Load()
	c.Await("the chain has output", func() bool { return last.Load() > before })
}

func (c *Chain) Verify() {
	c.Producing.Wait()
	for i, topic := range c.Topics {
		for p, sent := range c.sent {
			c.Await(fmt.Sprintf("partition %d of topic %d of the chain has all %d numbers", p, i, sent),
				func() bool { return c.read[i][p].number.Load() == sent })
			if i == 0 {
				c.Count("numbers through the chain", int(sent))
				continue
			}
			input, end := c.Topics[i-1], c.read[i-1][p].offset.Load()
			if input.CommittedOffset(input.Topic.Name, int32(p)) < end && sent > 0 {
				c.Report("offset", "partition %d of %s is complete, but the offsets of its input are below %d", p, topic.Topic.Name, end)
			}
		}
	}
	c.FailOnAnomaly()
}
