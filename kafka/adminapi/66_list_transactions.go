package adminapi

import (
	"regexp/syntax"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
)

// ListTransactions (66), versions 0 to 2 (KIP-664; v1 filters by duration, KIP-994; v2 by a pattern, KIP-1152).

// patternBytesMax bounds the memory that parsing a pattern takes.
const patternBytesMax = 1024

// ListTransactions checks the filters and lists nothing, since no transaction can be started.
func (s *Service) ListTransactions(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ListTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	states := []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}
	resp.UnknownStateFilters = slices.DeleteFunc(req.StateFilters, func(state string) bool { return slices.Contains(states, state) })
	if pattern := req.TransactionalIDPattern; pattern != nil && len(*pattern) <= patternBytesMax {
		if _, err := syntax.Parse(*pattern, syntax.Perl); err != nil {
			resp.ErrorCode = kerr.InvalidRegularExpression.Code
		}
	}
	return resp
}
