package txnapi

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
)

// ListTransactions (66), versions 0 to 2 (KIP-664; v1 filters by duration, KIP-994; v2 by a pattern, KIP-1152). Clients ask every
// broker; all but the coordinator list nothing.

const (
	// patternBytesMax bounds the memory that a pattern takes.
	patternBytesMax = 1024
	listedOnWire    = 32
)

// List returns the transactional ids that pass all filters.
func (s *Service) List(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ListTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	known := []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}
	isKnown := func(state string) bool { return slices.Contains(known, state) }
	isExcluded := func(state string) bool { return len(req.StateFilters) > 0 && !slices.Contains(req.StateFilters, state) }
	resp.UnknownStateFilters = slices.DeleteFunc(slices.Clone(req.StateFilters), isKnown)
	states := slices.DeleteFunc(known, isExcluded)
	pattern, ok := wholePattern(req.TransactionalIDPattern)
	if !ok {
		resp.ErrorCode = errcode.InvalidRegularExpression
		return resp
	}
	var records []txn.Record
	records, resp.ErrorCode = s.records(r.Ctx)
	slices.Sort(req.ProducerIDFilters)
	rights, now := r.Session.Rights(), time.Now().UnixMilli()
	for _, t := range records {
		_, named := slices.BinarySearch(req.ProducerIDFilters, t.Producer.ID)
		if slices.Contains(states, t.Phase.String()) && (named || len(req.ProducerIDFilters) == 0) &&
			(req.DurationFilterMillis < 0 || now-t.Started > req.DurationFilterMillis) &&
			rights.Allows(r.Operation, acl.TransactionalID, t.ID) && (pattern == nil || pattern.MatchString(t.ID)) {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: t.ID, ProducerID: t.Producer.ID, TransactionState: t.Phase.String(),
			})
			r.ReplyBytes += listedOnWire + len(t.ID)
		}
	}
	return resp
}

// records returns the transactional IDs if this node is the coordinator, nothing if another node is, and otherwise an error
// code.
func (s *Service) records(ctx context.Context) ([]txn.Record, int16) {
	switch coordinator := s.node.ControllerID(); {
	case coordinator < 0:
		return nil, errcode.CoordinatorNotAvailable
	case coordinator != s.node.ID:
		return nil, errcode.None
	}
	var records []txn.Record
	if s.ask(ctx, func(c *group.Coordinator, _ group.Now, done func(txn.Result)) {
		records = c.Transactions().List()
		done(txn.Result{})
	}).Code != errcode.None {
		return nil, errcode.CoordinatorLoadInProgress
	}
	return records, errcode.None
}

// wholePattern compiles a pattern that must match a whole ID. It returns nil for an empty pattern.
func wholePattern(text *string) (pattern *regexp.Regexp, ok bool) {
	if text == nil || *text == "" {
		return nil, true
	}
	if len(*text) > patternBytesMax {
		return nil, false
	}
	_, err := regexp.Compile(*text) // Check it alone first, or a stray parenthesis could pair with the ones added below.
	if err == nil {
		pattern, err = regexp.Compile("^(?:" + *text + ")$")
	}
	return pattern, err == nil
}
