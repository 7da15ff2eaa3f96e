package ageing

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"millrace/bench/volume"
	bt "millrace/test/brokertest"
)

// BenchmarkAgeing ages three nodes, each in a cgroup, with a pile and with a tenth of it: each kind alone, and all together.
func BenchmarkAgeing(b *testing.B) {
	if os.Geteuid() != 0 {
		b.Skip("cgroups need root")
	}
	const limitMax = 2048
	largest := pile{producerStates: 10_000_000, groups: 500_000, retained: 2_000_000}
	for _, mebibytes := range []int{256, limitMax} {
		all := largest.divided(limitMax / mebibytes)
		for _, kind := range []struct {
			name string
			pile
		}{
			{"producers", pile{producerStates: all.producerStates}}, {"groups", pile{groups: all.groups}},
			{"retained", pile{retained: all.retained}}, {"all", all},
		} {
			b.Run(fmt.Sprintf("%dMiB/%s/tenth", mebibytes, kind.name), func(b *testing.B) { age(b, mebibytes, kind.divided(10)) })
			b.Run(fmt.Sprintf("%dMiB/%s/whole", mebibytes, kind.name), func(b *testing.B) { age(b, mebibytes, kind.pile) })
		}
	}
}

func age(b *testing.B, mebibytes int, left pile) {
	cgroups := map[int32]string{}
	for id := range int32(3) { // They are made first, so that they are removed after the nodes have ended.
		procs, remove, err := volume.NewCgroup(fmt.Sprintf("millrace-ageing-%d-%d", os.Getpid(), id), int64(mebibytes)<<20)
		if err != nil {
			b.Fatal(err)
		}
		cgroups[id+1] = procs
		b.Cleanup(func() { _ = remove() }) // An empty cgroup that stays costs nothing.
	}
	c := start(b, func(n *bt.Node) { n.Wrapper = []string{"/bin/sh", "-c", `echo $$ >"$0" && exec "$@"`, cgroups[n.ID]} })
	timed := func(unit string, f func()) {
		began := time.Now()
		f()
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	var refused pile
	term := c.highest("millrace_meta_term")
	pause := c.beside(func() {
		timed("s/fill", func() { refused = c.leave(left) })
		coordinator := c.Controller(b, c.Nodes[0])
		timed("s/scrape", func() { coordinator.Metrics(b) })
		timed("s/groups-api", func() { get(b, "http://"+coordinator.AdminAddr+"/api/groups?sort=lag") })
	})
	c.check(left, refused)
	if elections := c.highest("millrace_meta_term") - term; elections > 0 {
		b.Errorf("%.0f elections", elections)
	}
	b.ReportMetric(pause.Seconds(), "s/pause")
	b.ReportMetric(1000*c.highest("millrace_raft_step_seconds_max"), "ms/raft-step")
	b.ReportMetric(c.residentMiB(), "MiB")
	b.ReportMetric(float64(refused.groups), "groups-refused")
	b.ReportMetric(float64(refused.retained), "retained-refused")
	b.ReportMetric(c.highest(`millrace_budget_evictions_total{budget="producers"}`), "producers-evicted")
	timed("s/restart", func() { c.restart(); c.beside(func() {}) })
	c.check(left, refused)
	b.ReportMetric(c.residentMiB(), "MiB/restarted")
	b.ReportMetric(0, "ns/op")
}

func (c *cluster) residentMiB() (most float64) {
	for _, n := range c.Nodes {
		most = max(most, float64(n.ResidentBytes(c.t))/(1<<20))
	}
	return most
}

func get(t testing.TB, url string) {
	response, err := http.Get(url)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(url, response, err)
	}
	response.Body.Close()
}
