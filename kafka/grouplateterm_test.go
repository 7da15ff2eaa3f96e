package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta"
)

// ProposeIn implements Proposer.
func (a *applier) ProposeIn(ctx context.Context, term uint64, machine uint8, command []byte) ([]byte, error) {
	if term != a.Term() {
		return nil, meta.ErrNotLeader
	}
	return a.Propose(ctx, machine, command)
}

// Term implements Proposer.
func (a *applier) Term() uint64 { return a.term.Load() }

func TestCoordinatorOfAnOldTermChangesNothing(t *testing.T) {
	h := newHandlerTest(t)
	h.create("t", 1)
	f := func(offset int64, code int16, stored int64) {
		t.Helper()
		req := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}}
		equal(h, "code", ask[*kmsg.OffsetCommitResponse](h, 8, req).Topics[0].Partitions[0].ErrorCode, code)
		equal(h, "stored offset", h.apply.groups.Offsets("g")[0].Offset.Offset, stored)
	}
	f(1, errcode.None, 1)
	h.apply.term.Add(1)
	f(2, errcode.NotCoordinator, 1)
	f(3, errcode.None, 3) // the coordinator has reloaded in the new term
}
