package txnapi

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node"
)

// TxnOffsetCommit (28), versions 0 to 6: v2 adds leader epochs, v3 the member and its generation (KIP-447), v4
// TRANSACTION_ABORTABLE. v5 adds the group to the transaction implicitly (KIP-890), and v6 names topics by ID and has the
// codes GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.

// CommitOffsets stages offsets until the transaction ends.
func (s *Service) CommitOffsets(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	commit := &group.Commit{Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation, Retention: -1,
		Version: r.Version, Client: group.Client{ID: r.ClientID, Host: "/" + node.HostOf(r.Remote)}}
	refusal := cmp.Or(mayUseGroup(r, req.TransactionalID, req.Group), admit(req.TransactionalID))
	if refusal == errcode.None && req.Group == "" {
		refusal = errcode.InvalidGroupID
	}
	var at []*int16 // the codes of commit.Offsets
	image := s.node.Image()
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	for i, in := range req.Topics {
		out, ref := &resp.Topics[i], r.Topic(in.Topic)
		ref.ID, ref.ByID = in.TopicID, r.Version >= 6
		topic, err := ref.Find(image)
		out.Topic, out.TopicID = in.Topic, in.TopicID
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(in.Partitions))
		for j, p := range in.Partitions {
			answer := &out.Partitions[j]
			answer.Partition, answer.ErrorCode = p.Partition, cmp.Or(refusal, errcode.Of(err))
			switch {
			case answer.ErrorCode != errcode.None:
			case topic.Partition(p.Partition) == nil:
				answer.ErrorCode = errcode.UnknownTopicOrPartition
			default:
				commit.Offsets = append(commit.Offsets, group.CommitOffset{Topic: topic.ID, Name: topic.Name, Partition: p.Partition,
					Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: *cmp.Or(p.Metadata, new(string))})
				at = append(at, &answer.ErrorCode)
			}
		}
	}
	if len(at) > 0 {
		s.stage(r, req, commit, at)
	}
	return resp
}

func (s *Service) stage(r *call.Request, req *kmsg.TxnOffsetCommitRequest, commit *group.Commit, at []*int16) {
	q := txn.Enrolment{ID: req.TransactionalID, Producer: txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Groups: []string{req.Group}, VerifyOnly: r.Version < 5}
	var codes []int16
	code := s.ask(r.Ctx, func(c *group.Coordinator, now group.Now, done func(txn.Result)) {
		c.CommitInTransaction(now, q, commit, func(result txn.Result, each []int16) {
			codes = each
			done(result)
		})
	}).Code
	switch {
	case code == errcode.ProducerFenced:
		code = errcode.InvalidProducerEpoch
	case code == errcode.TransactionAbortable && r.Version < 4:
		code = errcode.InvalidTxnState
	case code == errcode.ConcurrentTransactions: // Clients do not expect this code from this API.
		code = errcode.CoordinatorLoadInProgress
	}
	for i := range at {
		*at[i] = code
		if code == errcode.None {
			*at[i] = codes[i]
		}
	}
}
