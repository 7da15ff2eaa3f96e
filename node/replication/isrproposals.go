package replication

import (
	"errors"
	"maps"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

// proposalPause lets the changes of many partitions be batched into one command.
const proposalPause = 10 * time.Millisecond

// runProposals proposes the partitions' changes to Raft, one command at a time. It retries after a failure, and returns when the
// replicator closes.
func (r *Replicator) runProposals() {
	var pause time.Duration
	for sleep.For(r.ctx, pause) {
		select {
		case <-r.propose:
		case <-r.ctx.Done():
			return
		}

		pause = proposalPause
		resignErr := r.proposeResignations()
		changeErr := r.proposeISRChanges()
		if err := errors.Join(resignErr, changeErr); err != nil {
			r.o.Logger.Debug("ISR changes are not applied yet", "err", err)
			pause = retryPause
			r.propose.raise()
		}
	}
}

// proposeISRChanges proposes the pending ISR changes. It ignores the outcomes, which leaders see in the image.
func (r *Replicator) proposeISRChanges() error {
	var command cluster.AlterISR
	r.locked(func() {
		for _, change := range r.proposals {
			command.Changes = append(command.Changes, *change)
		}
	})
	if command.Changes == nil {
		return nil
	}

	_, err := r.o.Controller.Operate(r.ctx, command)
	return err
}

// proposeResignations asks to take the faulty replicas out of their ISRs and ELRs, and notes each outcome in the replica's fault.
// If the command has no outcomes, the replicas stay in r.resigning for the next attempt. After a refusal, checkFault may ask again.
func (r *Replicator) proposeResignations() error {
	var partitions []*partition
	r.locked(func() { partitions = slices.Collect(maps.Keys(r.resigning)) })
	if partitions == nil {
		return nil
	}

	command := cluster.ResignReplicas{Broker: r.o.Session}
	for _, p := range partitions {
		command.IDs = append(command.IDs, p.id)
	}
	outcomes, err := r.o.Controller.Operate(r.ctx, command)

	for i, outcome := range outcomes {
		p := partitions[i]
		p.locked(func() {
			p.fault.resigned = !outcome.Failed()
			r.locked(func() {
				delete(r.resigning, p)
				r.anyResigning.Store(len(r.resigning) > 0)
			})
		})
	}
	return err
}
