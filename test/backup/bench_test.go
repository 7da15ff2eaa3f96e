package backup

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"text/tabwriter"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// figure is a row of the table: a quantity beside its baseline, once for each round.
type figure struct {
	name, baseline, unit, target string
	pairs                        [][2]float64 // measured, baseline
}

// table keeps the rows in the order of their first round.
type table struct{ rows []*figure }

func (t *table) add(f figure, measured, baseline float64) {
	i := slices.IndexFunc(t.rows, func(o *figure) bool { return o.name == f.name })
	if i < 0 {
		i, t.rows = len(t.rows), append(t.rows, &f)
	}
	t.rows[i].pairs = append(t.rows[i].pairs, [2]float64{measured, baseline})
}

func (t *table) print() {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nwhat\tbeside\tmeasured\tbaseline\tratio\tlowest\thighest\ttarget")
	for _, f := range t.rows {
		ratio := func(p [2]float64) float64 { return p[0] / p[1] }
		slices.SortFunc(f.pairs, func(a, b [2]float64) int { return int(1e6 * (ratio(a) - ratio(b))) })
		median := f.pairs[len(f.pairs)/2]
		fmt.Fprintf(w, "%s\t%s\t%.3g %s\t%.3g %[4]s\t%.2[6]f\t%.2f\t%.2f\t%s\n", f.name, f.baseline, median[0], f.unit, median[1],
			ratio(median), ratio(f.pairs[0]), ratio(f.pairs[len(f.pairs)-1]), f.target)
	}
	w.Flush()
}

// BenchmarkTier is `make bench-tier`. Each figure is taken beside its baseline, and the table has the pair with the median ratio.
func BenchmarkTier(b *testing.B) {
	if objstoretest.RealS3() == "" {
		b.Skip("needs an S3 server: make bench-tier")
	}
	var rounds, megabytes int
	if _, err := fmt.Sscan(os.Getenv("MILLRACE_TEST_ROUNDS"), &rounds); err != nil || rounds < 1 {
		b.Fatal("ROUNDS must be a number from 1")
	}
	if _, err := fmt.Sscan(os.Getenv("MILLRACE_TEST_MB"), &megabytes); err != nil || megabytes < 100 {
		b.Fatal("MB must be a number from 100")
	}
	results, lines := new(table), logBatches()
	defer results.print()
	for round := range rounds {
		for _, part := range []struct {
			name string
			run  func(*bench)
		}{{"untiered", (*bench).untiered}, {"produce", (*bench).produceLatency}, {"transfer", (*bench).transfer},
			{"tail", (*bench).tail}, {"replica", (*bench).addReplica}, {"restore", (*bench).restore}} {
			b.Run(part.name, func(b *testing.B) {
				part.run(&bench{B: b, table: results, lines: lines, batches: megabytes * 1e6 / len(lines[0].plain), swapped: round%2 == 1})
			})
		}
	}
}

// bench runs one round of measurements for some rows of the table.
type bench struct {
	*testing.B
	*table
	lines   []logBatch
	batches int  // of a full topic
	swapped bool // the baseline runs second
}

// pair runs both sides, in an order that alternates between rounds.
func (b *bench) pair(f figure, measure, baseline func() float64) {
	if b.swapped {
		measured := measure()
		b.add(f, measured, baseline())
	} else {
		base := baseline()
		b.add(f, measure(), base)
	}
}

func (b *bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// bucket returns a bucket that brokers reach through the proxy or directly.
func (b *bench) bucket(proxied bool) *objstoretest.Bucket {
	bucket := objstoretest.NewS3(b)
	bucket.Calm()
	if !proxied {
		bucket.Endpoint = objstoretest.RealS3()
	}
	b.Cleanup(func() { // the server's disk would fill over the rounds
		for _, o := range bucket.Objects(b, "") {
			b.must(bucket.Store.Delete(background, o.Name))
		}
	})
	return bucket
}

// alone starts a single broker with the given binary and settings.
func (b *bench) alone(binary string, settings ...string) *bt.Node {
	n := bt.NewCluster(b, 1, settings...).Nodes[0]
	n.List, n.PeerAddr, n.Binary = "", "", binary
	n.Restart(b)
	return n
}
