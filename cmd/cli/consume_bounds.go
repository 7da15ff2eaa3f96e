package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// start is a parsed --from value.
type start struct {
	kind   startKind
	number int64 // An offset, a count before the end, or a time in milliseconds, depending on kind.
}

type startKind int

const (
	fromStart startKind = iota
	fromEnd
	fromOffset
	fromBeforeEnd
	fromTime
)

// parseStart parses the value of a flag that names a place in a partition, such as --from.
func parseStart(flag, text string) (start, error) {
	switch strings.ToLower(text) {
	case "start", "earliest", "beginning", "oldest":
		return start{kind: fromStart}, nil
	case "end", "latest", "newest":
		return start{kind: fromEnd}, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		when, marked := strings.CutPrefix(text, "time:")
		t, err := base.ParseTime(when)
		if err == nil {
			return start{kind: fromTime, number: max(t.UnixMilli(), 0)}, nil // negative times mean logStart and logEnd
		}
		if marked {
			return start{}, base.Usagef("--%s: %w", flag, err)
		}
		return start{}, base.Usagef("--%s %q must be start, end, an offset, -N or time:T", flag, text)
	}
	if n < 0 || strings.HasPrefix(text, "-") {
		return start{kind: fromBeforeEnd, number: -n}, nil
	}
	return start{kind: fromOffset, number: n}, nil
}

// bounds returns the offsets at which reading starts and, without --follow, stops in each partition.
func (f *consumeFlags) bounds(ctx context.Context, adm *remote.Session, topic string, from start) (starts, ends map[int32]int64, err error) {
	details, err := adm.ListTopics(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	d := details[topic]
	if d.Err != nil {
		return nil, nil, remote.Explain(topic, d.Err)
	}
	f.topicID = d.ID
	for _, p := range f.partitions {
		if _, ok := d.Partitions[p]; !ok {
			return nil, nil, fmt.Errorf("topic %s has no partition %d: it has %s, numbered from 0",
				topic, p, base.Count(int64(len(d.Partitions)), "partition"))
		}
	}
	set := kadm.TopicsSet{}
	set.Add(topic, f.partitions...)
	if len(f.partitions) == 0 {
		set.Add(topic, d.Partitions.Numbers()...)
	}
	first, err := allOffsets(ctx, adm, offsetQuery{at: logStart}, set)
	if err != nil {
		return nil, nil, err
	}
	written, err := allOffsets(ctx, adm, offsetQuery{at: logEnd, provisional: &f.provisional}, set)
	last := written
	if err == nil && f.committed { // This is asked second, so that only an open transaction makes it lower.
		last, err = allOffsets(ctx, adm, offsetQuery{at: logEnd, committed: true, provisional: &f.provisional}, set)
	}
	if err != nil {
		return nil, nil, err
	}
	timed, err := f.offsetsAt(ctx, adm, &from, set)
	if err != nil {
		return nil, nil, err
	}
	timedEnds, err := f.offsetsAt(ctx, adm, f.until, set)
	if err != nil {
		return nil, nil, err
	}
	starts, ends = map[int32]int64{}, map[int32]int64{}
	for _, tp := range partitionsOf(set) {
		p, low, high := tp.Partition, first[tp], last[tp]
		ends[p] = high.Offset
		starts[p] = from.resolve(low.Offset, high.Offset, timed[tp])
		end := max(high.Offset, written[tp].Offset)
		if f.until != nil {
			ends[p] = min(f.until.resolve(low.Offset, high.Offset, timedEnds[tp]), high.Offset)
		}
		if ends[p] < high.Offset {
			f.provisional.used = slices.DeleteFunc(f.provisional.used, func(used topicPartition) bool { return used == tp })
		} else if high.Offset < end {
			f.heldBack = append(f.heldBack, tp)
		}
		if from.kind == fromOffset && (starts[p] < low.Offset || starts[p] > end) {
			return nil, nil, fmt.Errorf("topic %s partition %d has offsets %d to %d, not %d; "+
				"give an offset in that range, or select other partitions with --partition", topic, p, low.Offset, end, starts[p])
		}
	}
	return starts, ends, nil
}

// offsetsAt looks a place up if it is a time, and otherwise returns nil.
func (f *consumeFlags) offsetsAt(
	ctx context.Context, adm *remote.Session, place *start, set kadm.TopicsSet,
) (map[topicPartition]kadm.ListedOffset, error) {
	if place == nil || place.kind != fromTime {
		return nil, nil
	}
	return allOffsets(ctx, adm, offsetQuery{at: place.number, provisional: &f.provisional}, set)
}

func (s start) resolve(low, high int64, timed kadm.ListedOffset) int64 {
	switch s.kind {
	case fromEnd:
		return high
	case fromOffset:
		return s.number
	case fromBeforeEnd:
		return max(low, high-s.number)
	case fromTime:
		if timed.Err != nil || timed.Offset < 0 {
			return high // no record is that recent
		}
		return timed.Offset
	}
	return low
}

// noteHeldBack says which partitions an open transaction keeps from being read to their end. It does not look the transaction up,
// which would take permissions that a consumer lacks.
func (f *consumeFlags) noteHeldBack(w io.Writer) {
	if len(f.heldBack) == 0 {
		return
	}
	effect := "ends the read of"
	if f.follow {
		effect = "holds up"
	}
	escape.Fprintf(w, "millrace: an open transaction %s %s; `millrace transaction list` shows it, "+
		"and --isolation-level read_uncommitted reads past it\n", effect, partitionsText(f.heldBack))
}
