package node

import (
	"context"
	"time"

	"millrace/node/replication"
	"millrace/node/rpc"
)

// A follower that producers outrun stays in the ISR, so only its leader knows that it lacks acknowledged records.

const (
	backlogsQuery rpc.Query[struct{}, []replication.Backlog] = "node.backlogs"

	// backlogWait limits the wait for followers. It ends sooner if less than afterBacklogs would be left for the rest of the stop.
	backlogWait, afterBacklogs = 20 * time.Second, 8 * time.Second
)

// Backlogs lists those of the partitions that this node leads.
func (n *Node) Backlogs() []replication.Backlog {
	if n.Replication == nil {
		return nil
	}
	return n.Replication.Backlogs()
}

// AllBacklogs returns Backlogs of each live node that answers in time.
func (n *Node) AllBacklogs(ctx context.Context) map[int32][]replication.Backlog {
	return askAll(ctx, n, backlogsQuery, n.Backlogs())
}

func (n *Node) answerBacklogs(context.Context, struct{}) ([]replication.Backlog, error) {
	return n.Backlogs(), nil
}

// AwaitBacklogs precedes Leave, which would drop the records with acks=0 or acks=1 that the followers have yet to copy.
func (n *Node) AwaitBacklogs(ctx context.Context) {
	if !n.handsOver() {
		return
	}

	wait := backlogWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)-afterBacklogs)
	}
	if wait > 0 {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		n.Replication.AwaitBacklogs(ctx) //rule: a stop waits for a backlog
	}
}
