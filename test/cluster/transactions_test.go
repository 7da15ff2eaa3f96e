package cluster

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func TestT10T12T13T14TransactionsUnderKillsOfOneBroker(t *testing.T) { killUnderTransactions(t, 1) }

func TestT10T12T13T14TransactionsUnderKillsOfThreeNodes(t *testing.T) { killUnderTransactions(t, 3) }

// killUnderTransactions sends SIGKILL MILLRACE_TEST_KILLS times, or as often as MILLRACE_TEST_TIME allows. At least every other
// kill hits the coordinator.
func killUnderTransactions(t *testing.T, nodes int) {
	t.Parallel()
	l := &lab.Lab{Cluster: brokertest.NewCluster(t, nodes), T: t}
	checker.AllowShortSessions(l)
	l.Set("log.cleaner.backoff.ms", "200")
	if nodes == 1 {
		l.StartAlone()
	} else {
		l.StartAll()
	}
	w := checker.StartTransactions(l)
	defer w.Close()
	var pauses []time.Duration
	kills, began, limit := 0, time.Now(), brokertest.TimeLimit(t)
	for round := 0; round == 0 ||
		kills < int(brokertest.Number(t, "MILLRACE_TEST_KILLS", 4)) && (limit == 0 || time.Since(began) < limit); round++ {
		if round%10 == 0 { // a new coordinator restarts the sessions of dead workers, so their groups need a break
			w.Chain.AwaitOutput()
		}
		w.Ledger.AwaitCommits()
		time.Sleep(rand.N(300 * time.Millisecond))
		victim := l.Controller(t, l.Nodes[0])
		coordinator := victim
		if round%2 == 1 {
			victim = l.Nodes[rand.IntN(nodes)]
		}
		killed := time.Now()
		victim.Kill(t)
		kills++
		if nodes == 1 {
			victim.Spawn(t)
		}
		if next := w.Ledger.AwaitCommits(); victim == coordinator {
			pauses = append(pauses, next.Sub(killed).Round(time.Millisecond))
		}
		if round%8 == 2 { // once more, while it starts
			if victim.Alive() {
				victim.Kill(t)
				kills++
			}
			victim.Spawn(t)
			time.Sleep(rand.N(100 * time.Millisecond))
			victim.Kill(t)
			kills++
		}
		l.Start(t)
		for _, topic := range w.Workloads() {
			topic.FailOnAnomaly()
			topic.AwaitInSync()
		}
	}
	w.Verify()
	slices.Sort(pauses)
	t.Logf("%d kills; from %d of the coordinator to the commit of a new transaction: median %v, 90th percentile %v, longest %v",
		kills, len(pauses), pauses[len(pauses)/2], pauses[len(pauses)*9/10], pauses[len(pauses)-1])
}
