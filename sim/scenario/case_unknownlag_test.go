//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestLagOfAnOfflinePartitionIsUnknownAndNotZero(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		coordinator := s.Controller(s.T, s.Nodes[0])
		only := s.Others(coordinator)[0]
		w := lab.WireClient{T: s.T, Node: only, Topic: s.NewTopic(s.T, map[string]string{"min.insync.replicas": "1"}, []int32{only.ID})}
		s.Await("the offset is committed", func() bool {
			return checker.Succeeded(coordinator.Request(s.T, (&bt.Member{Group: "g", Generation: -1}).CommitRequest(w.Topic, 0, nil), 8))
		})
		awaitLag := func(want string) {
			s.Await("the series of lag, their sum and the unshown are "+want, func() bool {
				metrics := coordinator.Metrics(s.T)
				return want == fmt.Sprint(strings.Count(metrics, "millrace_group_lag{"), s.sumIn(metrics, "group_lag{", ""),
					s.sumIn(metrics, "group_lag_unshown ", ""))
			})
		}
		awaitLag("1 0 0")
		w.Commit()
		time.Sleep(time.Second) // No scrape sees that record.
		s.kill(only)
		awaitLag("0 0 1")
		if _, body := coordinator.AskAdmin(s.T, "GET", "/api/groups"); !strings.Contains(body, `"unknown":1`) {
			s.T.Errorf("the page is told %s", body)
		}
		s.StartAll()
		awaitLag("1 1 0")
	})
}
