package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/internal/escape"
	"millrace/internal/units"
	"millrace/perf/forecast"
)

const compressionAdvice = "It gets only spare CPU and disk time: relieve what is saturated, or add a node. " +
	"Until then the disk must hold new records as they arrive."

// addForecasts blocks nothing, since adding a disk takes a rolling restart.
func (all *Conditions) addForecasts(n NodeHealth) {
	for _, d := range n.Disks {
		dir := escape.Text(d.Directory)
		if d.Filling() && d.Trend != forecast.Full && !slices.Contains(n.Full, d.Directory) {
			all.add(DiskFullSoon, false, []int32{n.ID},
				fmt.Sprintf("node %d: %s will be %s", n.ID, dir, d.Filled()),
				"."+d.Blame()+" Add space, or lower a retention to what `millrace diagnose` says would fit.")
		}
		if d.CompressionBehind {
			all.add(CompressionLags, false, []int32{n.ID}, fmt.Sprintf("node %d: compression of %s does not keep up", n.ID, dir),
				fmt.Sprintf(", and %s wait. %s", units.FormatSize(d.WaitingBytes), compressionAdvice))
		}
	}
}

// fillingDisks makes one finding of all disks, since replicas fill them alike and one retention must fit all.
func (a *analysis) fillingDisks() []Finding {
	var disks []forecast.Disk
	f := Finding{Cause: FillingDisk}
	for _, n := range a.measured {
		for _, d := range n.Space {
			if d.Filling() {
				disks = append(disks, d)
				f.Nodes = including(f.Nodes, n.ID)
			}
		}
	}
	if disks == nil {
		return nil
	}

	slices.SortStableFunc(disks, func(x, y forecast.Disk) int { return cmp.Compare(x.FullInSeconds, y.FullInSeconds) })
	first := disks[0]
	f.Subject = fmt.Sprintf("the disk of %s (%s) is full", a.name(first.Node), first.Directory)
	if first.Trend != forecast.Full {
		f.Subject = fmt.Sprintf("the disk of %s (%s) will be %s", a.name(first.Node), first.Directory, first.Filled())
	}
	f.Text = sentence("%s.%s", f.Subject, first.Blame())
	if len(disks) > 1 {
		f.Text += fmt.Sprintf(" Within a day %d disks will be full, on %s.", len(disks), a.name(f.Nodes...))
	}
	f.Advice = fittingAdvice(disks, len(f.Nodes) < len(a.measured))
	return []Finding{f}
}

// fittingAdvice gives each topic the shortest retention that any disk needs. That deletes records, so it is not among the commands
// to paste.
func fittingAdvice(disks []forecast.Disk, roomElsewhere bool) string {
	disks = slices.SortedStableFunc(slices.Values(disks), func(x, y forecast.Disk) int {
		return cmp.Or(cmp.Compare(x.FitSeconds, y.FitSeconds), cmp.Compare(x.FitBytes, y.FitBytes))
	})
	advice := "Add space."
	if roomElsewhere {
		advice = "Add space, or move replicas with `millrace cluster balance --by bytes`."
	}
	if disks[0].FitSeconds == 0 && disks[0].FitBytes == 0 {
		advice += " On some disk, no retention of these topics would leave a tenth free."
	}

	var advised []string
	for _, d := range disks {
		for _, f := range d.Fillers {
			if !f.Shorten || slices.Contains(advised, f.Topic) {
				continue
			}
			advised = append(advised, f.Topic)

			amount, config := units.FormatSeconds(d.FitSeconds), fmt.Sprintf("retention.ms=%.0f", 1e3*d.FitSeconds)
			if d.FitBytes > 0 {
				amount, config = units.FormatSize(d.FitBytes)+" a partition", fmt.Sprint("retention.bytes=", d.FitBytes)
			}
			args := []string{"topic", "alter", f.Topic, "--config", config}
			if f.SegmentSeconds > 0 {
				args = append(args, "--config", fmt.Sprintf("segment.ms=%.0f", 1e3*f.SegmentSeconds))
			}
			advice += fmt.Sprintf(" A retention of %s would fit %s", amount, f.Topic)
			for _, c := range command(args...) {
				advice += ", and deletes its older records: `" + c + "`"
			}
			advice += "."
		}
	}
	return advice
}

func (a *analysis) laggingCompression() (found []Finding) {
	for _, n := range a.measured {
		for _, d := range n.Space {
			if !d.CompressionBehind {
				continue
			}
			subject := fmt.Sprintf("compression on %s (%s) does not keep up", a.name(n.ID), d.Directory)
			found = append(found, Finding{
				Cause: CompressionBehind, Nodes: []int32{n.ID}, severity: float64(d.WaitingBytes), Subject: subject,
				Text: sentence("%s: %s wait, for up to %s, and that is growing. The disk has %s free (%s).", subject,
					units.FormatSize(d.WaitingBytes), units.FormatSeconds(d.CompressionLagSeconds), units.FormatSize(d.FreeBytes), d.Outlook()),
				Advice: compressionAdvice,
			})
		}
	}
	return found
}

func (a *analysis) sumSizes() {
	for _, n := range a.measured {
		for _, d := range n.Space {
			a.Stored.Add(d.Sizes)
		}
	}
}

// spaceWarning returns a sentence, after a space, that the summary has whatever else limits the load. A full disk has its own.
func (a *analysis) spaceWarning() string {
	for _, f := range a.Findings {
		if (f.Cause == FillingDisk || f.Cause == CompressionBehind) && !a.has(f.Nodes[0], Unavailable, Refused) {
			return " " + sentence("%s.", f.Subject)
		}
	}
	return ""
}
