package forecast

import (
	"fmt"
	"slices"
	"strings"

	"millrace/internal/units"
)

// Level returns the peak at which a topic levels off, "never" or "unknown".
func (t *Topic) Level() string {
	switch t.Trend {
	case Levels:
		return units.FormatSize(t.LevelBytes)
	case Grows:
		return "never"
	}
	return "unknown"
}

// Outlook returns a clause about the topic's future.
func (t *Topic) Outlook() string {
	switch t.Trend {
	case Levels:
		return "levels off with peaks of " + t.Level() + basis(t.HistorySeconds)
	case Grows:
		return "never levels off" + basis(t.HistorySeconds)
	}
	return "no forecast of its size yet" + tooShort(t.HistorySeconds)
}

// Outlook returns a clause about the disk's future.
func (d *Disk) Outlook() string {
	switch d.Trend {
	case Full:
		return "full"
	case Grows:
		return d.Filled() + basis(d.HistorySeconds)
	case Levels:
		return fmt.Sprintf("levels off at %.0f%%%s", 100*d.LevelFraction, basis(d.HistorySeconds))
	}
	return "no forecast yet" + tooShort(d.HistorySeconds)
}

// Filled says when a disk with the trend Grows is full.
func (d *Disk) Filled() string {
	text := "full in " + units.FormatSeconds(d.FullInSeconds)
	if d.MayCompress {
		text += " unless its records compress"
	}
	return text
}

func basis(history float64) string {
	if history >= day {
		return ""
	}
	return ", by the last " + units.FormatSeconds(history)
}

func tooShort(history float64) string {
	if history >= day {
		return ": a new rate or a compaction has not been seen for long enough"
	}
	return ": the history of " + units.FormatSeconds(history) + " is too short, and up to a day is needed"
}

// Usage returns what the replicas take, as the object of a sentence.
func (s Sizes) Usage() string {
	text := units.FormatSize(s.UsedBytes()) + " of disk"
	if s.PreallocatedBytes > 0 {
		text += fmt.Sprintf(": %s of records, and %s preallocated", units.FormatSize(s.DiskBytes), units.FormatSize(s.PreallocatedBytes))
	}
	return text
}

// Compression returns clauses about what compression at rest has done and has yet to do, or "". It never says that nothing is left,
// since a log's last few records are not examined.
func (s Sizes) Compression() string {
	var clauses []string
	if s.shrunk() {
		clauses = append(clauses, fmt.Sprintf("the records arrived as %s (ratio %.1f)", units.FormatSize(s.ArrivedBytes), s.Ratio()))
	}
	if young := s.PendingBytes - s.WaitingBytes; young > 0 {
		clauses = append(clauses, units.FormatSize(young)+" are still too young for compression at rest")
	}
	if s.WaitingBytes > 0 {
		clauses = append(clauses, units.FormatSize(s.WaitingBytes)+" are due for compression at rest")
	}
	return strings.Join(clauses, "; ")
}

// RatioCell returns the ratio for a table, or "-" where nothing is compressed at rest.
func (s Sizes) RatioCell() string {
	if !s.shrunk() {
		return "-"
	}
	return fmt.Sprintf("%.1f", s.Ratio())
}

// shrunk reports whether the ratio would be shown as more than 1.0, which would pass for a verdict on the producers' compression.
func (s Sizes) shrunk() bool { return s.Ratio() >= 1.05 }

// Blame returns a sentence, after a space, about the topics that fill the disk. It leaves out the hidden ones, and may be empty.
func (d *Disk) Blame() string {
	var topics []string
	for _, f := range d.Fillers {
		if f.Topic != HiddenTopic {
			topics = append(topics, fmt.Sprintf("%s (%s)", f.Topic, units.FormatSize(f.Bytes)))
		}
	}
	switch {
	case topics == nil:
		return ""
	case d.Trend == Full:
		return " It holds mostly " + strings.Join(topics, ", ") + "."
	}
	return " Until then it is filled by " + strings.Join(topics, ", ") + "."
}

// DescribeLosses returns a clause on whether the other nodes have room for the replicas of a lost one, or "" if none could be copied.
func DescribeLosses(all []Loss) string {
	if len(all) == 0 {
		return ""
	}
	var clauses []string
	for _, l := range all {
		if l.MissingBytes > 0 {
			clauses = append(clauses, fmt.Sprintf("the others lack %s for the replicas of node %d", units.FormatSize(l.MissingBytes), l.Node))
		}
	}

	placeless := slices.ContainsFunc(all, func(l Loss) bool { return l.Placeless })
	movable := slices.ContainsFunc(all, func(l Loss) bool { return l.Bytes > l.PlacelessBytes })
	switch {
	case clauses != nil || !movable:
	case placeless:
		clauses = append(clauses, "the others have room for the replicas that they lack")
	default:
		clauses = append(clauses, "the others have room for the replicas of any one")
	}
	if placeless {
		var most int64
		for _, l := range all {
			most = max(most, l.PlacelessBytes)
		}
		clauses = append(clauses, "partitions that are on every node need a new one, with room for "+units.FormatSize(most))
	}
	return strings.Join(clauses, "; ")
}
