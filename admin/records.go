package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"millrace/admin/search"
	"millrace/admin/serdes"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/tier"
)

// Limits of one request for records. A request that reaches one reports where it stopped, so that the next can continue there.
const (
	recordsMax      = 500
	readBytes       = 1 << 20  // Bytes per read of the log.
	searchBytesMax  = 64 << 20 // Bytes of the log per search.
	searchTimeMax   = 2 * time.Second
	shownBytesMax   = 2 << 10 // Bytes of a key or value shown in a list.
	wholeBytesMax   = 4 << 20 // Bytes shown of a record requested on its own.
	headersShownMax = 50
	answerBytesMax  = 2 << 20 // Bytes of records per response.

	shownHeaderBytesMax = 256      // Bytes of a header's name or value shown in a list.
	wholeHeaderBytesMax = 32 << 10 // Bytes of a header's name or value shown of a record requested on its own.
)

// content is a key or a value. Text is set if it is UTF-8, Base64 if it is not, and neither if it is null.
type content struct {
	Bytes  int     `json:"bytes"` // The full length, or -1 for null.
	Text   *string `json:"text,omitempty"`
	Base64 *string `json:"base64,omitempty"`
	Cut    bool    `json:"cut,omitempty"` // Whether it is truncated.

	Decoded *decoded `json:"decoded,omitempty"` // Set if it names a schema and a registry is configured.
	Typed   *typed   `json:"typed,omitempty"`   // Set if no schema decodes it, and a format was named or guessed.
}

func contentOf(b []byte, most int) content {
	if b == nil {
		return content{Bytes: -1}
	}
	c := content{Bytes: len(b), Cut: len(b) > most}
	shown := b[:min(len(b), most)]
	// Truncation may split a character. Drop the partial character rather than treat the text as binary.
	for end := len(shown); end > 0 && end > len(shown)-utf8.UTFMax; end-- {
		if utf8.Valid(shown[:end]) {
			text := string(shown[:end])
			c.Text = &text
			return c
		}
		if !c.Cut {
			break
		}
	}
	if len(shown) == 0 {
		c.Text = new(string)
		return c
	}
	text := base64.StdEncoding.EncodeToString(shown)
	c.Base64 = &text
	return c
}

type recordHeader struct {
	Key   content `json:"key"`
	Value content `json:"value"`
}

type record struct {
	Partition   int32          `json:"partition"`
	Offset      int64          `json:"offset"`
	Timestamp   int64          `json:"timestamp"` // Unix milliseconds
	Key         content        `json:"key"`
	Value       content        `json:"value"`
	Headers     []recordHeader `json:"headers"`
	HeadersLeft int            `json:"headers_left,omitempty"` // The number of headers omitted.
	LeaderEpoch int32          `json:"leader_epoch"`
	ProducerID  int64          `json:"producer_id"` // -1: none
	Control     bool           `json:"control,omitempty"`
	Transaction string         `json:"transaction,omitempty"` // "open", "aborted" or "committed"; for a marker, "commit" or "abort".

	// Exported is the whole record as consume prints it, if that was asked for; see export.go. A string, so that no parser rounds its
	// numbers.
	Exported string `json:"exported,omitempty"`
}

type recordsAnswer struct {
	Topic         string   `json:"topic"`
	Partition     int32    `json:"partition"`
	Source        int32    `json:"source"` // the node whose replica was read
	LogStart      int64    `json:"log_start_offset"`
	HighWatermark int64    `json:"high_watermark"`
	From          int64    `json:"from"`    // The offset at which reading started.
	Next          int64    `json:"next"`    // The offset at which to continue.
	End           bool     `json:"end"`     // Whether the high watermark was reached.
	Scanned       int64    `json:"scanned"` // The number of records examined.
	Records       []record `json:"records"`
}

// recordScan is the state of one request for a partition's records.
type recordScan struct {
	*sieve
	answer *recordsAnswer
	limit  int // records
	shown  int // bytes so far
	reader partition.Reader
}

func (s *recordScan) full() bool {
	return len(s.answer.Records) == s.limit || s.shown > answerBytesMax || s.read >= searchBytesMax
}

// Visit implements partition.Visitor.
func (s *recordScan) Visit(r *partition.Record) bool {
	if out, found := s.sift(s.answer.Partition, r); found {
		s.answer.Records = append(s.answer.Records, out)
		s.shown += out.size()
	}
	return !s.full()
}

// records reads from the leader or, if that does not respond, from the replica with the highest high watermark.
func (v *view) records(p *parameters) (any, error) {
	t, err := v.topicShown(p.text("topic"), p.text("topic_id"))
	if err != nil {
		return nil, err
	}
	number := p.number("partition", 0, 0, math.MaxInt32)
	if assigned := t.Partition(int32(number)); !v.Clustered() || p.fault != nil || assigned == nil || assigned.Leader == v.ID {
		return v.ownRecords(p)
	}
	row := v.partitionRows(t, number, number+1)[0]
	if row.Source == noSource {
		return nil, refusef(http.StatusServiceUnavailable,
			"partition %d of topic %q is on the brokers %v, and none responds", number, t.Name, row.Replicas)
	}
	return forward(p.ctx, v, row.Source, queryRecords, p.values)
}

func (v *view) ownRecords(p *parameters) (any, error) {
	t, err := v.topicShown(p.text("topic"), p.text("topic_id"))
	if err != nil {
		return nil, err
	}
	number := p.number("partition", 0, 0, math.MaxInt32)
	limit := p.number("limit", 50, 1, recordsMax)
	most, formats := shownBytesMax, formatsOf(p)
	if p.choice("whole", "false", "true") == "true" {
		most, limit = wholeBytesMax, 1
	}
	sh := v.readable(t.ID, int32(number))
	if p.fault == nil && sh == nil {
		return nil, refusef(http.StatusNotFound, "partition %d of topic %q is not served here", number, t.Name)
	}
	if p.fault != nil {
		return nil, p.fault
	}
	log := v.Log(sh)
	state := log.State()
	from, err := v.startOf(p, log, state)
	if err != nil || p.fault != nil {
		return nil, err
	}
	out := &recordsAnswer{
		Topic: t.Name, Partition: int32(number), Source: v.ID,
		LogStart: state.LogStart, HighWatermark: state.HighWatermark, From: from, Records: []record{},
	}
	ctx, cancel := withDecodeTimeout(p.ctx)
	defer cancel()
	text, _ := search.New(p.text("search"), "", false) // Only comparisons can be wrong.
	scan := &recordScan{sieve: v.newSieve(ctx, text, formats, most), answer: out, limit: int(limit)}
	err = scan.fill(p.ctx, log)
	if err == nil {
		err = markTransactions(p.ctx, log, out.Records, out.Next)
	}
	if err != nil {
		if errors.Is(err, engine.ErrOffsetOutOfRange) || errors.Is(err, engine.ErrShardDeleted) {
			return nil, refusef(http.StatusGone, "the records were deleted meanwhile")
		}
		return nil, err
	}
	return out, nil
}

// readable returns this node's replica of a partition, or nil if it has none or that is damaged.
func (v *view) readable(topic model.TopicID, number int32) *engine.Shard {
	lookup := v.Lookup()
	found, err := lookup.Partition(node.TopicRef{Session: v.Access.Internal(), ID: topic, ByID: true}, number)
	sh := found.Shard
	if errors.Is(err, node.ErrNotLeader) && v.Clustered() {
		sh = v.Replica(topic, number) // Records below a follower's high watermark are committed too.
	}
	if sh == nil || sh.State().Quarantined {
		return nil
	}
	return sh
}

// startOf returns the offset at which to start reading, clamped to the log.
func (v *view) startOf(p *parameters, log tier.Log, state engine.State) (int64, error) {
	if !p.has("time") {
		// A negative offset counts from the end.
		offset := p.number("offset", state.LogStart, math.MinInt64, math.MaxInt64)
		if offset < 0 {
			offset = max(state.HighWatermark+offset, 0)
		}
		return min(max(offset, state.LogStart), state.HighWatermark), nil
	}
	if p.has("offset") {
		return 0, refusef(http.StatusBadRequest, "offset and time both set the starting point: give one")
	}
	return offsetAt(p.ctx, log, state, p.number("time", 0, math.MinInt64, math.MaxInt64))
}

// offsetAt returns the offset of the first record that is not older than a time, or the high watermark.
func offsetAt(ctx context.Context, log tier.Log, state engine.State, unixMilli int64) (int64, error) {
	found, err := log.OffsetForTimestamp(ctx, unixMilli)
	if err != nil || found == nil {
		return state.HighWatermark, err
	}
	return min(max(found.Offset, state.LogStart), state.HighWatermark), nil
}

// fill collects records until it reaches the high watermark or a limit.
func (s *recordScan) fill(ctx context.Context, log tier.Log) (err error) {
	a, deadline := s.answer, time.Now().Add(searchTimeMax)
	for a.Next = a.From; a.Next < a.HighWatermark && !s.full() && s.ctx.Err() == nil && time.Now().Before(deadline); {
		a.Next, err = scanOnce(ctx, &s.reader, log, a.Next, a.HighWatermark, s)
		if err != nil {
			return fmt.Errorf("topic %s partition %d %w", a.Topic, a.Partition, err)
		}
	}
	a.Scanned, a.End = s.counted.Scanned, a.Next >= a.HighWatermark
	return nil
}

// scanOnce visits the first records of the non-empty range [from, to), and returns the offset after them.
func scanOnce(ctx context.Context, r *partition.Reader, log tier.Log, from, to int64, v partition.Visitor) (next int64, err error) {
	err = log.Await(ctx, func() (err error) {
		next, err = r.Scan(log, partition.Scan{From: from, To: to, BytesMax: readBytes, Blocking: true}, v)
		return err
	})
	if err == nil && next <= from {
		err = errors.New("the read made no progress")
	}
	if err != nil {
		err = fmt.Errorf("offset %d: %w", next, err)
	}
	return next, err
}

func recordOf(r *partition.Record, most int) record {
	out := record{Offset: r.Offset, Timestamp: r.TimestampDelta, Key: contentOf(r.Key, most), Value: contentOf(r.Value, most),
		Headers: []recordHeader{}, LeaderEpoch: r.Append.LeaderEpoch, ProducerID: r.Append.ProducerID,
		Control: r.Append.Kind == model.KindControl}
	switch {
	case r.Append.Flags&model.FlagTransactional == 0:
	case !out.Control:
		out.Transaction = committed // unless markTransactions finds otherwise
	case model.Commits(r.Key):
		out.Transaction = "commit"
	default:
		out.Transaction = "abort"
	}

	headerBytes := shownHeaderBytesMax
	if most == wholeBytesMax {
		headerBytes = wholeHeaderBytesMax
	}
	var h model.Header
	headers := model.ReadHeaders(r.Headers)
	for len(out.Headers) < headersShownMax && headers.Next(&h) {
		header := recordHeader{contentOf(h.Name, headerBytes), contentOf(h.Value, headerBytes)}
		guessed, err := serdes.Guess(false).Decode(h.Value, nil)
		header.Value.Typed = typedOf(serdes.Guess(false), guessed, err)
		out.Headers = append(out.Headers, header)
	}
	out.HeadersLeft = headers.Count()
	return out
}

const committed = "committed"

// markTransactions marks the records of open and aborted transactions. It reads the open ones first, so that one that is
// aborted in between is not mistaken for committed. The records must be in ascending order and below end.
func markTransactions(ctx context.Context, log tier.Log, records []record, end int64) (err error) {
	if len(records) == 0 {
		return nil
	}
	firstOpen := map[int64]int64{}
	for _, o := range log.Shard.OpenTransactions() {
		firstOpen[o.ProducerID] = o.First
	}
	var aborted []model.Aborted
	var known int64 // aborted is complete for the offsets below this one.
	for i := range records {
		r := &records[i]
		if r.Transaction != committed {
			continue
		}
		if r.Offset >= known {
			if err := log.Await(ctx, func() (err error) {
				aborted, known, err = log.AppendAborted(aborted[:0], r.Offset, end, true)
				return err
			}); err != nil {
				return err
			}
		}
		if first, ok := firstOpen[r.ProducerID]; ok && first <= r.Offset {
			r.Transaction = "open"
		} else if slices.ContainsFunc(aborted, func(x model.Aborted) bool {
			return x.ProducerID == r.ProducerID && x.First <= r.Offset && r.Offset < x.Last
		}) {
			r.Transaction = "aborted"
		}
	}
	return nil
}
