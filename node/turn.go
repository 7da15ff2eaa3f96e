package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// intent is what a node tells its peers about its own stop. A node first claims its turn and then asks the others, so of two
// that claim at once, at least one sees the other's claim. One that cannot stop withdraws its claim for a random time.
type intent int32

const (
	running  intent = iota
	waiting         // It was told to stop, and serves until its turn.
	claiming        // It may stop at any moment.
)

const (
	intentQuery rpc.Query[struct{}, intent] = "node.intent"

	turnPause    = 200 * time.Millisecond
	turnLogEvery = 30 * time.Second
)

func (n *Node) answerIntent(context.Context, struct{}) (intent, error) {
	return intent(n.intent.Load()), nil
}

// AwaitTurn waits until the partitions and the Raft quorum can spare this node, for millrace.shutdown.wait.ms at most. It also
// returns once no other node has meant to keep running for two session timeouts, which is how a whole cluster stops.
func (n *Node) AwaitTurn() {
	defer n.intent.Store(int32(claiming))
	wait := n.Config.Cluster.ShutdownWait
	if wait == 0 || n.Replication == nil || len(n.Raft.Members()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	var reason error
	for accompanied, logged := time.Now(), (time.Time{}); ; {
		n.intent.Store(int32(claiming))
		staying, anyRunning := n.askIntents(ctx)
		err := n.checkStop(ctx, staying)
		if anyRunning {
			accompanied = time.Now()
		}
		if err == nil || time.Since(accompanied) > 2*n.Config.Cluster.SessionTimeout {
			return
		}
		n.intent.Store(int32(waiting))
		if ctx.Err() == nil || reason == nil {
			reason = err
		}
		if time.Since(logged) > turnLogEvery {
			logged = time.Now()
			n.Logger.Info("the stop waits for other nodes; another signal ends the process at once", "reason", reason)
		}
		if !sleep.For(ctx, turnPause+rand.N(turnPause)) {
			n.Logger.Warn("stopping although the cluster needs this node: millrace.shutdown.wait.ms has passed", "reason", reason)
			return
		}
	}
}

// askIntents returns the other live brokers that answer and have not claimed their turn.
func (n *Node) askIntents(ctx context.Context) (staying []int32, anyRunning bool) {
	for _, b := range n.Image().Brokers() {
		if b.NodeID == n.ID || b.Fenced {
			continue
		}
		if theirs, err := intentQuery.Ask(ctx, n.RPC, b.NodeID, struct{}{}); err == nil && theirs != claiming {
			staying, anyRunning = append(staying, b.NodeID), anyRunning || theirs == running
		}
	}
	return staying, anyRunning
}

// checkStop reads the cluster state after the peers have answered, so that a peer that has just restarted is seen outside its ISRs.
func (n *Node) checkStop(ctx context.Context, staying []int32) error {
	if err := n.confirmState(ctx); err != nil {
		return err
	}
	return n.checkSpared(ctx, n.ID, staying)
}

// confirmState returns once this node's cluster state is current.
func (n *Node) confirmState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	if n.Raft.Barrier(ctx) != nil {
		return errors.New("no majority of the voters answers")
	}
	return nil
}

// checkSpared returns an error unless the quorum and the partitions can do without a node, given the nodes that are staying.
func (n *Node) checkSpared(ctx context.Context, id int32, staying []int32) error {
	voters, left, votes := 0, 0, false
	for _, m := range n.Raft.Members() {
		if m.Voter {
			voters, votes = voters+1, votes || m.NodeID == id
			if slices.Contains(staying, m.NodeID) {
				left++
			}
		}
	}
	if votes && voters > 2 && left <= voters/2 {
		return fmt.Errorf("only %d of the %d voters would be left", left, voters)
	}

	all := n.AllBacklogs(ctx)
	image := n.Image()
	outrun := map[*cluster.Partition]bool{}
	for _, backlogs := range all {
		for _, b := range backlogs {
			if topic := image.TopicByName([]byte(b.Topic)); topic != nil {
				outrun[topic.Partition(b.Partition)] = true
			}
		}
	}
	return image.CheckStop(id, staying, outrun)
}
