package coordinator

import (
	"context"
	"runtime"
	"time"

	"millrace/kafka/group"
)

// serve runs the coordinator whenever this node is the Raft leader. A single broker is always the coordinator, so that its
// offsets can be read even after its Raft log has failed.
func (s *Service) serve() {
	defer close(s.done)
	if !s.node.Clustered() {
		s.coordinate(s.running, s.o.Proposer.Term)
		return
	}
	for s.running.Err() == nil {
		term, leads := s.node.Raft.Leading()
		if !leads {
			s.awaitLeading(func(_ uint64, leads bool) bool { return leads })
			continue
		}
		tenure, end := context.WithCancel(s.running)
		go func() {
			s.awaitLeading(func(now uint64, leads bool) bool { return !leads || now != term })
			end()
		}()
		s.mu.Lock()
		s.tenure = tenure
		s.mu.Unlock()
		s.coordinate(tenure, func() uint64 { return term })
	}
}

// awaitLeading returns when this node's role in Raft meets a condition, or at Stop.
func (s *Service) awaitLeading(met func(term uint64, leads bool) bool) {
	for {
		changed := s.node.Raft.LeadershipChanged()
		if met(s.node.Raft.Leading()) {
			return
		}
		select {
		case <-changed:
		case <-s.running.Done():
			return
		}
	}
}

// coordinate loads the groups from the store and serves them until tenure is cancelled. Pending requests then get
// NOT_COORDINATOR.
func (s *Service) coordinate(tenure context.Context, term func() uint64) {
	topics := &groupTopics{image: s.node.Image()}
	raft := newReplicator(tenure, s, term)
	defer raft.stall.Stop()
	defer s.groupBudget.loaded.Store(0)
	options := s.groupOptions(topics)
	options.Transactions = s.transactionOptions(tenure, term)
	c := group.New(options, s.o.Groups, s.now())
	s.logIfFull()
	raft.coordinator = c
	raft.sweepTopics()
	s.startWatching(tenure)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var spare []func(*group.Coordinator, group.Now)
	for {
		list, last := s.take(spare)
		now := s.now()
		for _, f := range list {
			topics.image = s.node.Image()
			f(c, now)
		}
		clear(list)
		spare = list
		if last {
			break
		}
		topics.image = s.node.Image()
		c.Tick(now)
		raft.send()
		s.groupBudget.loaded.Store(int64(c.Bytes()))
		if at, ok := c.Deadline(); ok {
			timer.Reset(at - time.Since(s.started))
		}
		select {
		case <-tenure.Done():
		case <-s.wake:
			// The Go scheduler runs a woken goroutine first. Yielding lets other requests queue up, so that they share a
			// command.
			runtime.Gosched()
		case <-timer.C: //timer: coordinator
		case <-raft.stall.C:
			raft.stalled(s.now())
		case outcome := <-raft.result:
			raft.arrived(outcome, s.now())
		}
	}
	if raft.busy {
		raft.arrived(<-raft.result, s.now())
	}
	c.Lost(s.now())
}

// Confirmed reports whether this node coordinates and its store has every commit acknowledged so far. A node that was
// frozen or cut off may still believe that it leads, so a quorum is asked. It blocks for a session timeout at most.
func (s *Service) Confirmed() bool {
	s.mu.Lock()
	tenure, coordinates := s.tenure, s.coordinatesLocked()
	s.mu.Unlock()
	if !coordinates || !s.node.Clustered() {
		return coordinates
	}
	ctx, cancel := context.WithTimeout(tenure, s.node.Config.Cluster.SessionTimeout)
	defer cancel()
	return s.node.Raft.Barrier(ctx) == nil //rule: OffsetFetch asks a quorum; off: true
}
