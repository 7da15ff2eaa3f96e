package compare

import (
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
)

func TestRehearsalsHaveTheMeasuredShape(t *testing.T) {
	f := func(plan []string) (ids []string) {
		t.Helper()
		c := &comparison{Options: Options{A: &peer.Spec{}, B: &peer.Spec{}, Plan: Plan{Workloads: plan}}}
		for _, o := range c.rehearsals(&peer.Process{}, time.Second) {
			ids = append(ids, o.Workload)
			parts, err := o.Settled()
			if err != nil {
				t.Error(err)
			}
			for _, s := range parts {
				if s.Duration == 0 || s.Duration > time.Second || s.Partitions > rehearsalPartitionsMax {
					t.Errorf("%s lasts %v on %d partitions", o.Workload, s.Duration, s.Partitions)
				}
			}
		}
		return ids
	}
	for _, w := range bench.Workloads() {
		f([]string{w.ID})
	}
	if ids := f([]string{"P8", "S3", "P9"}); !slices.Equal(ids, []string{"P8", "P9"}) {
		t.Errorf("rehearsed %v", ids)
	}
	if ids := f([]string{"S3"}); !slices.Equal(ids, []string{"P1", "P3", "F1"}) {
		t.Errorf("rehearsed %v in place of S3", ids)
	}
}

func TestReportNamesJavaReplicationAndBusyCompilers(t *testing.T) {
	r := sample()
	r.Brokers[0].Replication = bench.ReplicationTLS
	r.Brokers[1] = Broker{Name: "kafka", Owned: true, Java: "25.0.3", Replication: bench.ReplicationPlain}
	r.Starts[1].Warming = true
	r.Starts[1].CompilerShare = 0.12
	if err := r.evaluate(); err != nil {
		t.Fatal(err)
	}
	r.explain()

	text := strings.Join(slices.Concat(r.Notes, r.Differences), "\n") + "\n"
	for _, want := range []string{
		"kafka ran on Java 25.0.3",
		"replication between the brokers of millrace: TLS",
		"replication: TLS on millrace; plain text on kafka",
		"took 12 % of its CPU time when the warm-up of round 1 reached its limit; give it a longer --warm\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
