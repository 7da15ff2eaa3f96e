package partition

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/internal/logs"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/work"
)

const leadersMax = 16 // loops that serve calls

// Options holds the dependencies of a Service.
type Options struct {
	Node   *node.Node
	Logger *slog.Logger
	// Fences, if set, reports whether a change to the cluster state invalidates the appends that were sent without knowledge of
	// it. A change to the brokers always does.
	Fences func(old, new *cluster.Image) bool
}

// Service answers the calls to the partitions that this node leads. It is safe for concurrent use.
type Service struct {
	o        Options
	leaders  []*leader
	jobs     sync.WaitGroup  // jobs running on the node's workers
	ctx      context.Context // cancelled by Close
	stop     context.CancelFunc
	warnings logs.Limiter
}

// Start returns a service that runs until Close.
func Start(o Options) *Service {
	s := &Service{o: o}
	s.ctx, s.stop = context.WithCancel(context.Background())
	for range min(max(runtime.GOMAXPROCS(0)-1, 1), leadersMax) {
		s.leaders = append(s.leaders, newLeader(s))
	}
	e := o.Node.RPC
	AppendCall.Handle(e, func(q *AppendRequest) work.Loop { return s.loopOf(q.Shard) },
		func(q AppendRequest, _ bool, reply func(AppendResponse, error)) { s.leaderOf(q.Shard).append(q, reply) })
	ReadCall.Handle(e, func(q *ReadRequest) work.Loop { return s.loopOf(q.Shard) },
		func(q ReadRequest, _ bool, reply func(Page, error)) { s.leaderOf(q.Shard).read(q, reply) })
	LocateCall.Handle(e, func(p *Position) work.Loop { return s.loopOf(p.Shard) },
		func(p Position, _ bool, reply func(Location, error)) { s.leaderOf(p.Shard).locate(p, reply) })
	return s
}

// leaderOf returns the leader that serves all calls for a partition.
func (s *Service) leaderOf(id model.ShardID) *leader {
	return s.leaders[(uint(id.Topic[0])+uint(id.Partition))%uint(len(s.leaders))]
}

func (s *Service) loopOf(id model.ShardID) work.Loop {
	if s.ctx.Err() != nil {
		return nil
	}
	return s.leaderOf(id).serial
}

// Close stops serving and waits for the reads on workers. Call it before the node's scheduler is waited for.
func (s *Service) Close() {
	s.stop()
	for _, l := range s.leaders {
		l.serial.Close()
	}
	s.jobs.Wait()
}

// run gives a job to the node's workers. Only a leader's loop or another job may call it.
func (s *Service) run(class work.Class, job func()) {
	s.jobs.Add(1)
	s.o.Node.Work.Run(class, func() {
		defer s.jobs.Done()
		if s.ctx.Err() == nil {
			job()
		}
	})
}

// warnUnreadable logs at most once a minute.
func (s *Service) warnUnreadable(q ReadRequest, err error) {
	topic := s.o.Node.Image().TopicByID(q.Shard.Topic)
	if topic != nil && s.warnings.Due(time.Minute) {
		s.o.Logger.Warn("subscribers cannot read records; damaged ones are skipped",
			"topic", topic.Name, "partition", q.Shard.Partition, "offset", q.Offset, "err", err)
	}
}
