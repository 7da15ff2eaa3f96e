//go:build sim

package scenario

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// wantStatusEverywhere checks that `cluster status --check` fails with a text whichever node it asks, and blames nothing else.
func (s *simulation) wantStatusEverywhere(text string) {
	s.T.Helper()
	for _, n := range s.Nodes {
		out, err := s.command("cluster", "status", "--check", "--broker", n.Addr)
		all := strings.ToLower(fmt.Sprint(out, err))
		if err == nil || !strings.Contains(out, text) || strings.Contains(all, "no controller") || strings.Contains(all, "gone for good") {
			s.T.Errorf("the status at node %d should say %q: %v\n%s", n.ID, text, err, out)
		}
	}
}

// lostLinks returns the links to the controller that the nodes export as lost.
func (s *simulation) lostLinks() (links []string) {
	series := regexp.MustCompile(`(?m)^millrace_cluster_controller_link_lost\{peer="(\d+)"\} 1$`)
	for _, n := range s.Nodes {
		for _, match := range series.FindAllStringSubmatch(n.Metrics(s.T), -1) {
			links = append(links, fmt.Sprint(n.ID, " to ", match[1]))
		}
	}
	return links
}

func TestN90StatusAtANodeWhoseDiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		sick := bt.Pick(s.Nodes...)
		s.startDefaultClient()
		thaw := hang(sick, "")
		time.Sleep(bt.Pick(5*time.Second, time.Minute))
		s.wantStatusEverywhere(fmt.Sprintf("Node %d: data directory %s is stalled", sick.ID, sick.DataDir))
		if q := s.Quorum(sick); q.LeaderID != -1 || len(q.CurrentVoters) != 3 {
			s.T.Errorf("the sick node describes the quorum as %+v", q)
		}
		thaw()
		s.awaitHealthy()
	})
}

func TestN91LostLinkToTheControllerIsNamed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		far := bt.Pick(s.Others(controller)...)
		c, heal := s.startDefaultClient(), isolate(far, controller)
		c.watch(bt.Pick(lab.PauseMax, time.Minute))
		text := fmt.Sprintf("the link to controller %d is lost or slow", controller.ID)
		s.wantStatusEverywhere(fmt.Sprintf("Node %d: %s", far.ID, text))
		s.wantTold(far, http.StatusServiceUnavailable, text)
		bt.RequireSlice(s.T, "the lost links in the metrics", s.lostLinks(), []string{fmt.Sprintf("%d to %d", far.ID, controller.ID)})
		heal()
		s.awaitHealthy()
		bt.RequireSlice(s.T, "the lost links after the repair", s.lostLinks(), nil)

		s.kill(controller)
		time.Sleep(lab.PauseMax)
		if count := strings.Count(s.Others(controller)[0].Log()+s.Others(controller)[1].Log(), "is lost or slow"); count != 1 {
			s.T.Errorf("one lost link and one election were logged as %d lost links", count)
		}
	})
}

func TestN92FencedFollowerIsNotCalledHealthy(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		leader, follower := others[0], others[1]
		logged := func(text string) func() bool { return func() bool { return strings.Contains(leader.Log(), text) } }
		s.startDefaultClient()
		heal := isolate(leader, follower)
		s.Await("the follower is ejected", logged(fmt.Sprintf("follower %d had stalled", follower.ID)))
		s.kill(follower)
		time.Sleep(2 * lab.PauseMax)
		if logged("healthy again")() {
			s.T.Error("the leader calls a dead follower healthy")
		}
		heal()
		follower.Spawn(s.T)
		s.Await("its return is logged", logged("healthy again"))
	})
}
