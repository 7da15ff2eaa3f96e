package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"millrace/admin/search"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// Browsing the records of a whole topic merges its partitions by timestamp. The server keeps no state: the cursor holds the
// position in each partition. Each node merges the partitions that it leads (merge.go), and the node that received the request
// merges those runs.

const (
	browsePath = "/api/topic/records"
	// cursorBytesMax is the extra query length allowed for a cursor with the positions of listMax partitions.
	cursorBytesMax = 10 << 10
	// unplaced is the position of a partition that has not been read yet.
	unplaced = -1
)

// browseQuery asks a node for the next records of some partitions.
type browseQuery struct {
	Topic   model.TopicID
	Newest  bool // Read backwards, newest first.
	Search  string
	Formats formatNames
	Limit   int
	// Positions holds, by partition, the next offset to read; backwards, the offset after it. An unplaced partition starts at
	// Time or Offset, or else at its first record in the query's order. No record that comes before Time in that order matches.
	Positions    map[int32]int64
	Time, Offset *int64
	// Late is the second leg of a backward query from a time: the ends of the logs, which the first has left out. See lateOffsets.
	Late bool `json:",omitempty"`

	IgnoreCase bool `json:",omitempty"`
	Tombstones bool `json:",omitempty"` // Only records whose value is null match.

	Where  string `json:",omitempty"` // Comparisons of the value's fields.
	Export bool   `json:",omitempty"` // The matches get their Exported field.

	Committed bool `json:",omitempty"` // Aborted records do not match, and a partition ends at its last stable offset.
}

func (q *browseQuery) search() (*search.Query, error) {
	wanted, err := search.New(q.Search, q.Where, q.IgnoreCase)
	if err != nil {
		return nil, refusef(http.StatusBadRequest, "where: %v", err)
	}
	return wanted, nil
}

// before reports whether timestamp a comes strictly before b in the query's order.
func (q *browseQuery) before(a, b int64) bool { return a != b && a > b == q.Newest }

// positionOf returns the position at which r would be the next record read.
func (q *browseQuery) positionOf(r *record) int64 {
	if q.Newest {
		return r.Offset + 1
	}
	return r.Offset
}

// match is a record that a query has found.
type match struct {
	record
	Before tally // What the request has passed in the partition before it.
}

// run is a node's answer to a browseQuery.
type run struct {
	tally     // The sum of Passed.
	Records   []match
	Passed    map[int32]tally // The records up to Positions. Those that were read ahead are counted by the next request.
	Positions map[int32]int64 // The positions after Records.
	Frontier  *int64          // The timestamp at which the node stopped; nil if nothing is left.
	Remaining int64
	Late      int64 // The offsets that are left to browseQuery.Late.
	Failed    map[int32]string
	HeldBack  []int32
}

// count sets what has been passed in a partition.
func (r *run) count(partition int32, passed tally) {
	if r.Passed != nil {
		r.tally = r.plus(passed).minus(r.Passed[partition])
		r.Passed[partition] = passed
	}
}

type unreadPartition struct {
	Partition int32  `json:"partition"`
	Reason    string `json:"reason"`
}

type browseAnswer struct {
	Records        []record          `json:"records"`
	TopicID        string            `json:"topic_id"`
	Cursor         string            `json:"cursor"`
	End            bool              `json:"end"`
	Scanned        int64             `json:"scanned"`
	Undecoded      int64             `json:"undecoded"` // See tally.
	Remaining      int64             `json:"remaining"` // Offsets left after the cursor.
	Unavailable    []unreadPartition `json:"unavailable"`
	PartitionsLeft int               `json:"partitions_left"`     // Partitions left out because of listMax.
	HeldBack       []int32           `json:"held_back,omitempty"` // Partitions in which an open transaction hides records.

	late int64 // The offsets that are left to browseQuery.Late.
}

// partitionsOf parses the parameter partitions, such as 0,2-5, into ascending numbers. The default is the first listMax partitions;
// left counts the rest.
func partitionsOf(p *parameters, t *cluster.Topic) (numbers []int32, left int, err error) {
	text := p.text("partitions")
	if !p.has("partitions") {
		left = max(len(t.Partitions)-listMax, 0)
		text = fmt.Sprint("0-", len(t.Partitions)-left-1)
	}

	for part := range strings.SplitSeq(text, ",") {
		a, b, isRange := strings.Cut(part, "-")
		if !isRange {
			b = a
		}
		first, err1 := strconv.Atoi(strings.TrimSpace(a))
		last, err2 := strconv.Atoi(strings.TrimSpace(b))
		if err1 != nil || err2 != nil || last < first || last-first >= listMax-len(numbers) {
			return nil, 0, refusef(http.StatusBadRequest,
				"the partitions %q are not numbers or ranges FIRST-LAST, such as 0,2-5, of at most %d partitions", text, listMax)
		}
		if last >= len(t.Partitions) {
			return nil, 0, refusef(http.StatusNotFound, "topic %q has the partitions 0 to %d, not %d", t.Name, len(t.Partitions)-1, last)
		}
		for i := first; i <= last; i++ {
			numbers = append(numbers, int32(i))
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), left, nil
}

func (v *view) browse(p *parameters) (any, error) {
	t, err := v.topicShown(p.text("topic"), p.text("topic_id"))
	if err != nil {
		return nil, err
	}
	numbers, left, err := partitionsOf(p, t)
	if err != nil {
		return nil, err
	}
	order := p.choice("order", "newest", "oldest", "tail")
	q := browseQuery{Topic: t.ID, Newest: order == "newest", Search: p.text("search"), Limit: int(p.number("limit", 50, 1, recordsMax))}
	q.Formats = formatsOf(p)
	q.Where = p.text("where")
	q.IgnoreCase = p.choice("ignore_case", "false", "true") == "true" && q.Search+q.Where != ""
	q.Export = p.choice("export", "false", "true") == "true"
	q.Committed = p.choice("committed", "false", "true") == "true"
	if _, err := q.search(); err != nil {
		return nil, err
	}
	q.Tombstones = p.choice("tombstones", "false", "true") == "true"
	switch {
	case p.has("time") && p.has("offset"), order == "tail" && (p.has("time") || p.has("offset")):
		return nil, refusef(http.StatusBadRequest, "offset, time and order=tail each set the starting point: give one")
	case p.has("time"):
		q.Time = new(p.number("time", 0, 0, math.MaxInt64-1))
	case p.has("offset"):
		q.Offset = new(p.number("offset", 0, 0, math.MaxInt64-1))
	case order == "tail":
		q.Offset = new(int64(math.MaxInt64))
	}
	// The cursor begins with a stamp, so that it is valid for only one topic, order and choice of partitions.
	stamp := binary.BigEndian.AppendUint32(append(slices.Clone(t.ID[:4]), order[0]), crc32.ChecksumIEEE([]byte(p.text("partitions"))))
	if err := q.parseCursor(p.text("cursor"), stamp, numbers); err != nil || p.fault != nil {
		return nil, err
	}

	out := q.join(v.runs(p.ctx, t, q, numbers))
	if out.End && out.late > 0 && len(out.Unavailable) == 0 {
		out.End, q.Late = false, true
		for _, i := range numbers {
			q.Positions[i] = unplaced
		}
	}
	out.Remaining += out.late
	out.TopicID, out.Cursor, out.PartitionsLeft = idOf(t), q.cursor(stamp, numbers), left
	return out, nil
}

// cursor encodes Late and Positions.
func (q *browseQuery) cursor(stamp []byte, numbers []int32) string {
	raw := append(slices.Clone(stamp), byte(oneIf(q.Late)))
	for _, i := range numbers {
		raw = binary.AppendVarint(raw, q.Positions[i])
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

func (q *browseQuery) parseCursor(text string, stamp []byte, numbers []int32) error {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	raw, ok := bytes.CutPrefix(raw, stamp)
	ok = ok && len(raw) > 0
	if ok {
		q.Late, raw = raw[0] == 1, raw[1:]
	}

	q.Positions = map[int32]int64{}
	for _, i := range numbers {
		position, n := binary.Varint(raw) // 0 for a partition that was added since: all its records are new
		if text == "" {
			position = unplaced
		}
		q.Positions[i], raw, ok = position, raw[max(n, 0):], ok && position >= unplaced
	}
	if text != "" && (err != nil || !ok || len(raw) > 0) {
		return refusef(http.StatusBadRequest, "the cursor does not match this topic, order and partitions: start again without it")
	}
	return nil
}

// runs queries the leaders of the partitions. If a leader fails, it queries the replica with the highest high watermark.
func (v *view) runs(ctx context.Context, t *cluster.Topic, q browseQuery, numbers []int32) []*run {
	sources := map[int32]int32{}
	for _, i := range numbers {
		sources[i] = t.Partitions[i].Leader
	}
	runs := v.askSources(ctx, q, sources)
	if !v.Clustered() || !slices.ContainsFunc(runs, func(r *run) bool { return len(r.Failed) > 0 }) {
		return runs
	}
	from, to := numbers[0], numbers[len(numbers)-1]+1
	rows, others := v.partitionRows(t, int64(from), int64(to)), map[int32]int32{}
	for _, r := range runs {
		for i := range r.Failed {
			if source := rows[i-from].Source; source != noSource && source != sources[i] {
				others[i] = source
				delete(r.Failed, i)
				// The other replica starts where this one did, so what this one has read would come twice.
				delete(r.Positions, i)
				r.Records = slices.DeleteFunc(r.Records, func(read match) bool { return read.Partition == i })
				r.count(i, tally{})
			}
		}
	}
	return append(runs, v.askSources(ctx, q, others)...)
}

func (v *view) askSources(ctx context.Context, q browseQuery, sources map[int32]int32) (runs []*run) {
	positions := map[int32]map[int32]int64{}
	for i, source := range sources {
		if positions[source] == nil {
			positions[source] = map[int32]int64{}
		}
		positions[source][i] = q.Positions[i]
	}
	var asking sync.WaitGroup
	for _, source := range slices.Sorted(maps.Keys(positions)) {
		r, part := &run{}, q
		runs, part.Positions = append(runs, r), positions[source]
		asking.Go(func() {
			if err := v.askSource(ctx, source, part, r); err != nil {
				*r = run{Failed: map[int32]string{}}
				for i := range part.Positions {
					r.Failed[i] = err.Error()
				}
			}
		})
	}
	asking.Wait()
	return runs
}

func (v *view) askSource(ctx context.Context, source int32, q browseQuery, into *run) (err error) {
	switch source {
	case cluster.NoLeader:
		return refusef(http.StatusServiceUnavailable, "it has no leader, and no replica responds")
	case v.ID:
		*into, err = v.ownRun(ctx, q)
		return err
	}
	body, err := forward(ctx, v, source, queryBrowse, q)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// join merges the runs up to the point where one of them might still have an earlier record, and advances the positions to that
// point.
func (q *browseQuery) join(runs []*run) *browseAnswer {
	out := &browseAnswer{Records: []record{}, Unavailable: []unreadPartition{}}
	for shown := 0; len(out.Records) < q.Limit && shown <= answerBytesMax; {
		r := first(q, runs)
		if r == nil || len(r.Records) == 0 {
			break
		}
		out.Records, shown, r.Records = append(out.Records, r.Records[0].record), shown+r.Records[0].size(), r.Records[1:]
	}
	for _, r := range runs {
		for _, unshown := range slices.Backward(r.Records) { // rewind, so that the next request finds them again
			back := q.positionOf(&unshown.record)
			r.Remaining += max(back-r.Positions[unshown.Partition], r.Positions[unshown.Partition]-back)
			r.Positions[unshown.Partition] = back
			r.count(unshown.Partition, unshown.Before)
		}
		maps.Copy(q.Positions, r.Positions)
		out.HeldBack = append(out.HeldBack, r.HeldBack...)
		out.Scanned, out.Undecoded, out.Remaining = out.Scanned+r.Scanned, out.Undecoded+r.Undecoded, out.Remaining+r.Remaining
		out.late += r.Late
		for i, reason := range r.Failed {
			out.Unavailable = append(out.Unavailable, unreadPartition{i, reason})
		}
	}
	slices.SortFunc(out.Unavailable, func(a, b unreadPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	slices.Sort(out.HeldBack)
	out.End = out.Remaining == 0
	return out
}

func (r *run) head() (timestamp int64, isRecord, more bool) {
	switch {
	case len(r.Records) > 0:
		return r.Records[0].Timestamp, true, true
	case r.Frontier != nil:
		return *r.Frontier, false, true
	}
	return 0, false, false
}

// stream is one input of a merge. Its head is its next record or, if it has none buffered, the timestamp up to which it has
// read.
type stream interface {
	head() (timestamp int64, isRecord, more bool)
}

// first returns the stream whose head comes first, or the zero value if all have ended. On a tie, a record wins.
func first[S stream](q *browseQuery, streams []S) (best S) {
	var earliest int64
	var found, bestIsRecord bool
	for _, s := range streams {
		timestamp, isRecord, more := s.head()
		if more && (!found || q.before(timestamp, earliest) || timestamp == earliest && isRecord && !bestIsRecord) {
			best, earliest, found, bestIsRecord = s, timestamp, true, isRecord
		}
	}
	return best
}
