package coordinator

import (
	"context"
	"log/slog"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group"
)

// replicator proposes the coordinator's commands to Raft, one at a time. It belongs to the
// coordinator's goroutine.
type replicator struct {
	service     *Service
	tenure      context.Context
	currentTerm func() uint64
	coordinator *group.Coordinator
	result      chan groupOutcome // of the command in flight
	stall       *time.Timer       // runs while there is one

	term    uint64 // read before the coordinator loaded its state
	command []byte
	upTo    uint64 // the coordinator's number of it
	busy    bool   // a command is in flight
	lost    bool   // and nobody waits for it any more
	unswept bool   // deletions of topics may have been lost with a command
}

// groupOutcome is what became of a command.
type groupOutcome struct {
	result []byte
	err    error
}

func newReplicator(tenure context.Context, s *Service, term func() uint64) *replicator {
	stall := time.NewTimer(time.Hour)
	stall.Stop()
	return &replicator{service: s, tenure: tenure, currentTerm: term, term: term(), result: make(chan groupOutcome, 1), stall: stall}
}

// send begins to replicate what the coordinator has, unless a command is in flight.
func (w *replicator) send() {
	if w.busy {
		return
	}
	w.command, w.upTo = w.coordinator.Take(w.command[:0])
	if len(w.command) == 0 {
		return
	}
	w.busy, w.lost = true, false
	w.stall.Reset(proposePause)
	go w.propose() // until result
}

// stalled is for a command that is in flight for long: where the log waits, until somebody makes room perhaps, those who
// wait for the command are refused.
func (w *replicator) stalled(now group.Now) {
	if w.service.o.Proposer.Waiting() != nil {
		w.coordinator.Lost(now)
		w.lost = true
	}
	w.stall.Reset(proposePause)
}

// arrived takes the result of the command in flight. A coordinator that gave it up loads what came of it from the store.
func (w *replicator) arrived(o groupOutcome, now group.Now) {
	w.stall.Stop()
	w.busy = false
	if o.err == nil && !w.lost {
		w.coordinator.Applied(now, w.upTo, o.result)
		if w.unswept {
			w.sweepTopics()
		}
		return
	}
	if o.err != nil && w.tenure.Err() == nil {
		w.service.o.Logger.Warn("groups: changes were not replicated", slog.Any("err", o.err))
	}
	w.command = nil // it may still be read
	w.term, w.unswept = w.currentTerm(), true
	w.coordinator.Lost(now)
}

// sweepTopics removes the offsets of topics whose deletion no coordinator has acted on.
func (w *replicator) sweepTopics() {
	w.unswept = false
	w.coordinator.SweepTopics(func(id model.TopicID) bool { return w.service.node.Image().TopicByID(id) != nil })
}

// proposePause is how long the coordinator does not load its memory anew after a command failed: where the log
// cannot be written every command fails.
const proposePause = 250 * time.Millisecond

// propose replicates the command.
func (w *replicator) propose() {
	ctx := w.service.ctx
	if w.service.node.Clustered() { // a stop must not wait for a quorum
		ctx = w.tenure
	}
	result, err := w.service.o.Proposer.ProposeIn(ctx, w.term, w.service.o.GroupCode, w.command)
	if err != nil {
		pause := time.NewTimer(proposePause)
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-w.tenure.Done():
		}
	}
	w.result <- groupOutcome{result, err}
}
