package kafka

import (
	"log/slog"
	"time"

	"millrace/kafka/group"
)

// groupWay is the way of the coordinator's commands to the cluster's log: one at a time is on it. It belongs to the
// coordinator's goroutine.
type groupWay struct {
	server      *Server
	coordinator *group.Coordinator
	result      chan groupOutcome // of the command on its way
	stall       *time.Timer       // runs while there is one

	term    uint64 // read before the coordinator loaded its state
	command []byte
	upTo    uint64 // the coordinator's number of it
	busy    bool   // a command is on its way
	lost    bool   // and nobody waits for it any more
}

// groupOutcome is what became of a command.
type groupOutcome struct {
	result []byte
	err    error
}

func newGroupWay(s *Server, c *group.Coordinator, term uint64) *groupWay {
	stall := time.NewTimer(time.Hour)
	stall.Stop()
	return &groupWay{server: s, coordinator: c, term: term, result: make(chan groupOutcome, 1), stall: stall}
}

// send begins to replicate what the coordinator has, unless a command is on its way.
func (w *groupWay) send() {
	if w.busy {
		return
	}
	if w.command, w.upTo = w.coordinator.Take(w.command[:0]); len(w.command) == 0 {
		return
	}
	w.busy, w.lost = true, false
	w.stall.Reset(proposePause)
	go w.propose() // until result
}

// stalled is for a command that is on its way for long: where the log waits, until somebody makes room perhaps, those who
// wait for the command are refused.
func (w *groupWay) stalled(now group.Now) {
	if w.server.o.Proposer.Waiting() != nil {
		w.coordinator.Lost(now)
		w.lost = true
	}
	w.stall.Reset(proposePause)
}

// arrived takes the result of the command on its way. A coordinator that gave it up loads what came of it from the store.
func (w *groupWay) arrived(o groupOutcome, now group.Now) {
	w.stall.Stop()
	w.busy = false
	if o.err == nil && !w.lost {
		w.coordinator.Applied(now, w.upTo, o.result)
		return
	}
	if o.err != nil {
		w.server.o.Logger.Warn("groups: changes were not replicated", slog.Any("err", o.err))
		w.command = nil // it may still be read
	}
	w.term = w.server.o.Proposer.Term()
	w.coordinator.Lost(now)
}

// proposePause is how long the coordinator does not load its memory anew after a command failed: where the log
// cannot be written every command fails.
const proposePause = 250 * time.Millisecond

// propose replicates the command.
func (w *groupWay) propose() {
	result, err := w.server.o.Proposer.ProposeIn(w.server.ctx, w.term, w.server.o.GroupCode, w.command)
	if err != nil {
		pause := time.NewTimer(proposePause)
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-w.server.groups.stopping:
		}
	}
	w.result <- groupOutcome{result, err}
}
