package adminapi

import (
	"context"
	"errors"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// mayMutate leaves of the changes in a request, and of their places in the answer, those that the client's quota allows.
// judge tells how many partitions each of them would change, 0 where it would be refused; refuse is told the places of the
// others.
func mayMutate[C any](r *call.Request, strictFrom int16, changes []C, at []int, judge func() []int, refuse func(place int)) ([]C, []int) {
	if _, limited := r.Quota.Burst(cluster.ControllerMutationRate); !limited {
		return changes, at
	}
	kept := 0
	for i, partitions := range judge() {
		if !r.Mutates(partitions, strictFrom) {
			refuse(at[i])
			continue
		}
		changes[kept], at[kept] = changes[i], at[i]
		kept++
	}
	return changes[:kept], at[:kept]
}

const overMutations = "too many partitions were changed by the client: its controller_mutation_rate is exceeded"

// outcomeAt returns code and message of the i-th of several changes, all of which failed where err is not nil.
func outcomeAt(outcomes []cluster.Outcome, i int, err error) (code int16, message *string) {
	switch {
	case err != nil:
		return failure(err)
	case outcomes[i].Failed():
		return errcode.OfOutcome(outcomes[i].Code), call.TextOrNull(outcomes[i].Message)
	}
	return errcode.None, nil
}

// onlyOutcome is outcomeAt for a command with one item.
func onlyOutcome(outcomes []cluster.Outcome, err error) (code int16, message *string) {
	return outcomeAt(outcomes, 0, err)
}

// failure returns code and message of an error, which may be nil.
func failure(err error) (code int16, message *string) {
	switch {
	case err == nil:
		return errcode.None, nil
	case errors.Is(err, context.DeadlineExceeded):
		return errcode.RequestTimedOut, call.TextOrNull("not confirmed in time, but it may still take effect; " +
			"`millrace cluster status` shows whether a majority of the voters is running")
	}
	return errcode.Of(err), call.TextOrNull(err.Error())
}
