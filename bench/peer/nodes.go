package peer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
	"millrace/internal/sleep"
	"millrace/perf/proc"
)

// Nodes is a running cluster of millrace in a temporary directory.
type Nodes struct {
	All []*Process // by id, from 1
	Dir string     // has a directory for each
}

// StartNodes starts a cluster below a directory, and waits until all nodes have registered, since topics would get fewer replicas before
// that. After an error nothing is left.
func (s *Spec) StartNodes(ctx context.Context, below string, count int) (*Nodes, error) {
	dir, err := os.MkdirTemp(below, "millrace-tune-")
	if err != nil {
		return nil, err
	}
	n := &Nodes{Dir: dir}
	if err := n.start(ctx, s, count); err != nil {
		return nil, n.Stop(fmt.Errorf("start the brokers: %w", err))
	}
	return n, nil
}

func (n *Nodes) start(ctx context.Context, s *Spec, count int) (err error) {
	if n.All, err = s.Cluster(ctx, n.Dir, count); err != nil {
		return err
	}
	if s.HasSecret && count > 1 {
		file := filepath.Join(n.Dir, "secret")
		if err := os.WriteFile(file, []byte(rand.Text()), 0o600); err != nil {
			return err
		}
		for _, p := range n.All {
			p.argv = append(p.argv, "--set", "millrace.cluster.secret.file="+file)
		}
	}
	for _, p := range n.All {
		if err := p.Launch(ctx); err != nil {
			return err
		}
	}

	for slices.ContainsFunc(n.All, func(p *Process) bool { return p.brokersListed(ctx) != count }) {
		if n.exited() != nil {
			return errors.New("a node has exited")
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// brokersListed returns 0 while the node does not answer.
func (p *Process) brokersListed(ctx context.Context) int {
	ctx, hangUp := context.WithTimeout(ctx, askTimeout)
	defer hangUp()
	conn, err := wire.Dial(ctx, p.Address)
	if err != nil {
		return 0
	}
	m, err := wire.Call[*kmsg.MetadataResponse](conn, &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return 0
	}
	return len(m.Brokers)
}

// CPUTime returns what the nodes and their child processes have used so far.
func (n *Nodes) CPUTime() (sum time.Duration, err error) {
	for _, p := range n.All {
		used, failed := proc.TreeCPUTime(p.PID)
		sum += used
		err = errors.Join(err, failed)
	}
	return sum, err
}

// exited returns a node that was launched and no longer runs, or nil.
func (n *Nodes) exited() *Process {
	for _, p := range n.All {
		if p.child != nil && !p.Alive() {
			return p
		}
	}
	return nil
}

// Stop kills the nodes and removes their data. It returns the caller's error, with the log of a node that has died.
func (n *Nodes) Stop(err error) error {
	if p := n.exited(); p != nil && err != nil {
		err = p.Blame(err)
	}
	for _, p := range n.All {
		p.Kill()
	}
	return errors.Join(err, os.RemoveAll(n.Dir))
}
