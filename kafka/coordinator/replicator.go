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
	result      chan groupOutcome // Receives the outcome of the command in flight.
	stall       *time.Timer       // Runs while a command is in flight.

	term    uint64 // The Raft term, read before the coordinator loaded its state.
	command []byte
	upTo    uint64 // The coordinator's sequence number for command.
	busy    bool   // A command is in flight.
	lost    bool   // The requests that waited for that command have been failed.
	unswept bool   // A failed command may have contained topic deletions.
}

// groupOutcome is the result of proposing a command.
type groupOutcome struct {
	result []byte
	err    error
}

func newReplicator(tenure context.Context, s *Service, term func() uint64) *replicator {
	stall := time.NewTimer(time.Hour)
	stall.Stop()
	return &replicator{service: s, tenure: tenure, currentTerm: term, term: term(), result: make(chan groupOutcome, 1), stall: stall}
}

// send proposes the coordinator's pending changes, unless a command is already in flight.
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
	go w.propose() // It ends by sending to w.result.
}

// stalled is called when a command has been in flight for proposePause. If the Raft log is blocked, as on a full disk, it fails
// the requests that wait for the command.
func (w *replicator) stalled(now group.Now) {
	if w.service.o.Proposer.Waiting() != nil {
		w.coordinator.Lost(now)
		w.lost = true
	}
	w.stall.Reset(proposePause)
}

// arrived handles the outcome of the command in flight. If the command failed or was abandoned, the coordinator reloads its
// state from the store.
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
	w.command = nil // Raft may still read this buffer.
	w.term, w.unswept = w.currentTerm(), true
	w.coordinator.Lost(now)
}

// sweepTopics removes the offsets of topics whose deletion no coordinator has acted on.
func (w *replicator) sweepTopics() {
	w.unswept = false
	w.coordinator.SweepTopics(func(id model.TopicID) bool { return w.service.node.Image().TopicByID(id) != nil })
}

// proposePause is the backoff after a failed command. Each failure reloads the coordinator's state, and every command fails
// while the Raft log cannot be written.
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
