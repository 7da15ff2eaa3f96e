package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/meta/placement"
)

// loadFlags are the flags of cluster balance --by.
type loadFlags struct {
	roomFlags
	by        []string
	tolerance percentFlag
	sample    time.Duration
	goal      placement.Goal // set by check
}

func (f *loadFlags) add(cmd *cobra.Command) {
	f.tolerance = 10
	cmd.Flags().StringSliceVar(&f.by, "by", nil,
		"even out `LOAD` instead of counts, also among each broker's directories: bytes, traffic, or bytes,traffic")
	cmd.Flags().Var(&f.tolerance, "tolerance", "with --by, how far a broker or directory may differ from its share")
	cmd.Flags().DurationVar(&f.sample, "sample", 30*time.Second, "with --by traffic, how long to measure it")
	f.roomFlags.add(cmd)
}

func (f *loadFlags) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	f.goal.Tolerance = f.tolerance.fraction()
	for _, load := range f.by {
		switch load {
		case "bytes":
			f.goal.Bytes = true
		case "traffic":
			f.goal.Traffic = true
		default:
			return base.Usagef("--by %q: balance by bytes, traffic, or bytes,traffic", load)
		}
	}
	switch {
	case given("by") && len(f.by) == 0:
		return base.Usagef("--by is empty: balance by bytes, traffic, or bytes,traffic")
	case given("by") && (given("cancel") || given("replication-factors")):
		return base.Usagef("--by cannot be combined with --cancel or --replication-factors")
	case !given("by") && given("tolerance"):
		return base.Usagef("--tolerance needs --by")
	case given("keep-free") && (given("plan") || given("cancel")):
		return base.Usagef("--keep-free cannot be combined with --plan or --cancel")
	case f.fewerRacks && !given("replication-factors"):
		return base.Usagef("--allow-fewer-racks needs --replication-factors")
	case given("sample") && !f.goal.Traffic:
		return base.Usagef("--sample needs --by traffic")
	case f.sample < time.Second:
		return base.Usagef("--sample must be at least 1s")
	}
	return nil
}

// loadResult is the outcome of cluster balance --by.
type loadResult struct {
	balanceResult
	DirMoves []dirMove `json:"directory_moves"`
	Disks    []diskRow `json:"disks"`
	Even     bool      `json:"even"` // After the plan, all loads are within the tolerance.

	traffic bool
}

// diskRow is the load of a directory, or of several that share a file system.
type diskRow struct {
	Broker        int32    `json:"broker"`
	Directories   []string `json:"directories"`
	Open          bool     `json:"open"`
	CapacityBytes int64    `json:"capacity_bytes"`
	Bytes         int64    `json:"bytes"`
	BytesAfter    int64    `json:"bytes_after"`
	Traffic       int64    `json:"traffic"` // bytes per second; 0 unless it was measured
	TrafficAfter  int64    `json:"traffic_after"`
}

func balanceLoad(ctx context.Context, a *base.App, s *remote.Session, f balanceFlags) error {
	pl, r, err := planLoad(ctx, a, s, f.load)
	if err == nil {
		err = f.plan.keep(savedPlan{pl.id, balanceCommand, r.Moves, r.DirMoves, r.Elections, !pl.pins()})
	}
	if err == nil && !f.asJSON {
		err = a.Table(r.write)
	}
	r.Executed = f.execute
	if err == nil && f.execute {
		err = relocate(ctx, a, s, pl.clusterView, r.Moves, r.DirMoves, f.throttle)
		if err == nil {
			err = elect(ctx, s, r.Elections, false)
		}
	}
	switch {
	case err != nil:
	case f.asJSON:
		err = a.PrintJSON(r)
	case !f.execute && len(r.Moves)+len(r.DirMoves)+len(r.Elections) > 0:
		f.plan.advise(a)
	case r.Even:
		_, err = fmt.Fprintln(a.Out, "the cluster is balanced")
	default:
		_, err = fmt.Fprintf(a.Out, "some loads differ from their share by more than %d%%: the sizes of partitions, "+
			"their replication factors, the racks, the partition budgets or the free space allow no better now\n", f.load.tolerance)
	}
	return err
}

func planLoad(ctx context.Context, a *base.App, s *remote.Session, f loadFlags) (pl *planner, r loadResult, err error) {
	var traffic map[topicPartition]placement.Traffic
	r.traffic = f.goal.Traffic
	if r.traffic {
		if traffic, err = measureTraffic(ctx, a, s, f.sample); err != nil {
			return nil, r, err
		}
	}
	f.keepFree = cmp.Or(f.keepFree, keepFreeDefault)
	if pl, err = newPlanner(ctx, s, planOptions{roomFlags: f.roomFlags, byLoad: true, traffic: traffic}); err != nil {
		return nil, r, err
	}
	for _, id := range pl.liveBrokers() {
		if err := pl.dirs.silent[id]; err != nil {
			return nil, r, err
		}
	}
	before := pl.Loads()
	r.Even = pl.BalanceLoad(f.goal)
	r.DirMoves = pl.dirMoves(func(partitionView) bool { return true })
	for i, after := range pl.Loads() {
		row := diskRow{Broker: pl.disks[i].Broker, Open: pl.disks[i].Open, CapacityBytes: max(pl.disks[i].Capacity, 0),
			Bytes: before[i].Bytes, BytesAfter: after.Bytes, Traffic: before[i].Traffic, TrafficAfter: after.Traffic}
		for _, d := range pl.dirsOf[i] {
			row.Directories = append(row.Directories, d.path)
		}
		if row.Directories != nil {
			r.Disks = append(r.Disks, row)
		}
	}
	r.balanceResult, err = describeBalance(pl)
	return pl, r, err
}

// measureTraffic reads the brokers' counters twice, span apart, and returns the rates of each partition.
func measureTraffic(ctx context.Context, a *base.App, s *remote.Session, span time.Duration) (map[topicPartition]placement.Traffic, error) {
	v, err := currentView(ctx, s)
	if err != nil {
		return nil, err
	}
	first := readDirView(ctx, s, v.liveBrokers()...)
	for name, r := range first.replicas {
		if r.dir != nil && !r.metered {
			return nil, fmt.Errorf("broker %d does not report its traffic: upgrade it, or balance --by bytes", name.broker)
		}
	}
	fmt.Fprintf(a.Err, "measuring the traffic for %v\n", span)
	if !sleep.For(ctx, span) {
		return nil, errors.New("interrupted")
	}
	second := readDirView(ctx, s, v.liveBrokers()...)
	seconds, traffic := second.taken.Sub(first.taken).Seconds(), map[topicPartition]placement.Traffic{}
	for _, p := range v.partitions {
		var u placement.Traffic
		for _, id := range p.ISR { // The other replicas write faster or slower than the producers do.
			name := replicaName{p.topicPartition, id}
			was, is := first.replicas[name], second.replicas[name]
			if was.dir != nil && is.dir != nil && was.dir.path == is.dir.path { // A move starts the counters anew.
				u.Written = max(u.Written, int64(float64(is.traffic.WrittenBytes-was.traffic.WrittenBytes)/seconds))
				u.Fetched += max(0, int64(float64(is.traffic.FetchedBytes-was.traffic.FetchedBytes)/seconds))
			}
		}
		traffic[p.topicPartition] = u
	}
	return traffic, nil
}

func (r loadResult) write(w *tabwriter.Writer) {
	writeDirMoves(w, r.DirMoves)
	r.balanceResult.write(w)
	fmt.Fprint(w, "\nBROKER\tDIRECTORY\tCAPACITY\tBYTES")
	if r.traffic {
		fmt.Fprint(w, "\tTRAFFIC")
	}
	fmt.Fprintln(w)
	for _, d := range r.Disks {
		capacity := "closed"
		if d.Open {
			capacity = base.Size(d.CapacityBytes)
		}
		escape.Fprintf(w, "%d\t%s\t%s\t%s -> %s",
			d.Broker, strings.Join(d.Directories, ","), capacity, base.Size(d.Bytes), base.Size(d.BytesAfter))
		if r.traffic {
			fmt.Fprintf(w, "\t%s/s -> %s/s", base.Size(d.Traffic), base.Size(d.TrafficAfter))
		}
		fmt.Fprintln(w)
	}
}
