package adminapi

import (
	"context"
	"errors"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// mayMutate filters changes, and their response indexes in at, down to those that the client's mutation quota allows. judge
// returns how many partitions each change would affect, or 0 if it would fail anyway. refuse is called with the response index
// of each change that is over the quota.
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

const overMutations = "the client has changed too many partitions and exceeded its controller_mutation_rate quota"

// outcomeAt returns the error code and message of the i-th change of a command. If err is not nil, all changes failed with it.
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
