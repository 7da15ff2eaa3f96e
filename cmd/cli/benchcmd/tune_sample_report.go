package benchcmd

import (
	"errors"
	"fmt"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/tune/needs"
	"millrace/cmd/cli/base"
	"millrace/internal/units"
)

// scaleTolerance is how far the rate of a trial may be from the planned one, and still count as that.
const scaleTolerance = 1.1

// print keeps what was measured apart from what was computed, and ends with the answer.
func (s *sized) print(a *base.App) (err error) {
	section := func(heading string, table [][]string) {
		fmt.Fprintf(a.Out, "%s\n", heading)
		err = errors.Join(err, printRows(a, table))
		fmt.Fprintln(a.Out)
	}
	m, l := s.Measured, s.Load
	section(fmt.Sprintf("Measured on %s on this host, at %s records/s in %s; codec %s, records in a batch %s:",
		base.Count(int64(m.Nodes), "node"), compare.Number(m.Rate), base.Count(int64(m.Partitions), "partition"),
		s.Codec, compare.Number(m.RecordsPerBatch)), s.recordTable())
	section(fmt.Sprintf("Computed for %s records/s, kept for %s; %s, %s, %s, %s:",
		compare.Number(l.Rate), units.FormatSeconds(l.RetentionSeconds), base.Count(int64(l.Nodes), "node"),
		base.Count(int64(l.Replicas), "replica"), base.Count(int64(l.Partitions), "partition"), base.Count(int64(l.Groups), "group")),
		s.nodeTable())
	if s.Computed.BetweenZones != nil {
		section(fmt.Sprintf("Computed for nodes and clients in %d zones:", s.Computed.Zones), s.zoneTable())
	}

	for _, note := range s.notes() {
		fmt.Fprintln(a.Out, "note: "+note)
	}
	for _, warning := range m.Warnings {
		fmt.Fprintln(a.Out, "WARNING: "+warning)
	}
	_, failed := fmt.Fprintln(a.Out, "\n"+strings.Join(s.verdict(), "\n"))
	return errors.Join(err, failed)
}

// recordTable leaves out what was not measured.
func (s *sized) recordTable() [][]string {
	b, cpu := s.Measured.Bytes, s.Measured.CPU
	table := [][]string{{"A record of " + compare.Number(b.Record) + " bytes", "Bytes", "Kafka's batches", "CPU (us)"}}
	add := func(name string, bytes, microseconds float64) {
		if bytes > 0 {
			table = append(table, []string{name, compare.Number(bytes), compare.Number(b.Batches), orDash(microseconds, compare.Number)})
		}
	}
	add("from its producer (CPU: of all nodes, up to its consumers)", b.FromProducer, cpu.Live)
	add("to a follower", b.ToFollower, 0)
	add("to a follower, on a compressed link", b.ToFollowerCompressed, 0)
	add("to a consumer that keeps up", b.ToConsumer, 0)
	add("on disk, as it arrives", b.Young, 0)
	add("on disk, at rest (CPU: of each replica)", b.AtRest, cpu.Compression)
	add("in a replay", b.Replay, cpu.Replay)
	add("in a replay from another zone", b.ReplayFromOtherZone, cpu.ReplayFromOtherZone)
	return table
}

func (s *sized) nodeTable() [][]string {
	n := s.Computed
	table := [][]string{{"Each node", "Needs", "With a node lost", "Has", "Kafka needs"}}
	add := func(name string, of func(needs.Node) float64, format func(float64) string, has, given float64, source string) {
		lost := "-"
		if n.NodeLost != nil {
			lost = format(of(*n.NodeLost))
		}
		available := orDash(has, format)
		if has > 0 && given == 0 {
			available += " " + source
		}
		table = append(table, []string{name, format(of(n.Node)), lost, available, orDash(of(n.Kafka), format)})
	}
	add("disk, at its peak", func(n needs.Node) float64 { return n.DiskBytes }, size, s.Has.DiskBytes, s.given.DiskBytes, "free here")
	add("volume, writes", func(n needs.Node) float64 { return n.Volume }, speed, s.Has.Volume, s.given.Volume, "measured here")
	add("network, in", func(n needs.Node) float64 { return n.NetworkIn }, speed, s.Has.Network, s.given.Network, "")
	add("network, out", func(n needs.Node) float64 { return n.NetworkOut }, speed, s.Has.Network, s.given.Network, "")
	add("cores like this host's", func(n needs.Node) float64 { return n.Cores }, cores, s.Has.Cores, s.given.Cores, "here")
	return table
}

func (s *sized) zoneTable() [][]string {
	const day = 24 * 60 * 60
	table := [][]string{{"Between zones", "Rate", "A day", "Kafka, a day"}}
	for _, t := range s.Computed.BetweenZones {
		name := "by default"
		switch {
		case t.LocalConsumers && t.CompressedLinks:
			name = "with both"
		case t.LocalConsumers:
			name = "with local consumers"
		case t.CompressedLinks:
			name = "with compressed links"
		}
		table = append(table, []string{name, speed(t.Bytes), size(t.Bytes * day), size(t.KafkaBytes * day)})
	}
	return table
}

func (s *sized) notes() []string {
	m := s.Measured
	notes := []string{"Kafka did not run: its bytes are those of the batches, without indexes and the headers of requests",
		"not counted: replays, the CPU for clients' TLS and for compressed links, and the bytes of TCP and acknowledgements"}
	if m.Scale > scaleTolerance || m.Scale < 1/scaleTolerance {
		notes = append(notes, fmt.Sprintf("each node is to carry %s times the load that was measured, and the cores are scaled by that",
			compare.Number(m.Scale)))
	}
	if young := s.Computed.YoungBytes; young > 0 {
		notes = append(notes, fmt.Sprintf("compression reads each record again, from the volume unless a node has %s of page cache", size(young)))
	} else if m.Bytes.AtRest > 0 {
		notes = append(notes, "these records expire too soon to be compressed at rest")
	}
	return notes
}

// verdict names what limits first among the resources that are known, and those that are not.
func (s *sized) verdict() []string {
	first := s.Computed.Uses[0] // The cores are always known.
	limit := fmt.Sprintf("The first limit is the %s: the load takes %s", first.Resource, percent(first.Fraction))
	if s.Computed.NodeLost != nil {
		limit += fmt.Sprintf(", and %s with a node lost", percent(first.NodeLost))
	}

	lines := []string{limit + "."}
	switch {
	case first.Fraction > 1:
		lines = append(lines, "The load does not fit: add nodes, or take larger ones.")
	case first.NodeLost > 1:
		lines = append(lines, "The load does not fit once a node is lost: add nodes, or take larger ones.")
	}
	if s.Computed.NodeLost == nil {
		lines = append(lines, "With one replica, a lost node takes its partitions with it.")
	}
	if unknown := s.Has.Unknown(); unknown != nil {
		lines = append(lines, "Not examined: "+strings.Join(unknown, ", ")+". Say what a node has with --node.")
	}
	return lines
}

func orDash(value float64, format func(float64) string) string {
	if value == 0 {
		return "-"
	}
	return format(value)
}

func size(bytes float64) string           { return base.Size(int64(min(bytes, 1<<62))) }
func speed(bytesPerSecond float64) string { return compare.Number(bytesPerSecond/1e6) + " MB/s" }
func cores(n float64) string              { return strings.TrimSuffix(fmt.Sprintf("%.2f", n), ".00") }

func percent(fraction float64) string {
	if fraction < 0.01 {
		return "under 1 %"
	}
	return fmt.Sprintf("%.0f %%", 100*fraction)
}
