//go:build sim

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// wantStatusEverywhere checks that `cluster status --check` fails with a text whichever node it asks, and blames nothing else.
func (s *simulation) wantStatusEverywhere(text string) {
	s.t.Helper()
	for _, n := range s.Nodes {
		out, err := s.command("cluster", "status", "--check", "--broker", n.Addr)
		all := strings.ToLower(fmt.Sprint(out, err))
		if err == nil || !strings.Contains(out, text) || strings.Contains(all, "no controller") || strings.Contains(all, "gone for good") {
			s.t.Errorf("the status at node %d should say %q: %v\n%s", n.ID, text, err, out)
		}
	}
}

func TestN90StatusAtANodeWhoseDiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		sick := bt.Pick(s.Nodes...)
		s.startDefaultClient()
		thaw := hang(sick, "")
		time.Sleep(bt.Pick(5*time.Second, time.Minute))
		s.wantStatusEverywhere(fmt.Sprintf("Node %d: data directory %s is stalled", sick.ID, sick.DataDir))
		if q := s.quorum(sick); q.LeaderID != -1 || len(q.CurrentVoters) != 3 {
			s.t.Errorf("the sick node describes the quorum as %+v", q)
		}
		thaw()
		s.awaitHealthy()
	})
}
