package txnapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/txn"
)

// AddOffsetsToTxn (25), versions 0 to 4: v2 adds PRODUCER_FENCED.

// AddOffsets adds a group to a transaction.
func (s *Service) AddOffsets(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AddOffsetsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	resp.ErrorCode = mayUseGroup(r, req.TransactionalID, req.Group)
	if resp.ErrorCode == errcode.None {
		producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
		q := txn.Enrolment{ID: req.TransactionalID, Producer: producer, Groups: []string{req.Group}}
		resp.ErrorCode = fencedFor(req, 2, s.enrol(r.Ctx, q).Code)
	}
	return resp
}

func mayUseGroup(r *call.Request, transactionalID, group string) int16 {
	switch {
	case !r.Session.Authorize(acl.Write, acl.TransactionalID, transactionalID):
		return errcode.TransactionalIDAuthorizationFailed
	case !r.Session.Authorize(acl.Read, acl.Group, group):
		return errcode.GroupAuthorizationFailed
	}
	return errcode.None
}
