package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
	"millrace/admin/search"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// consumeFlags are the options of consume.
type consumeFlags struct {
	client       remote.Flags
	group        groupFlags
	share        shareFlags
	format       string
	from, to     string
	count        int64
	partitions   []int32
	follow       bool
	beginning    bool
	committed    bool
	isolation    string
	keySeparator string
	quiet        bool
	decode       decodeFlags
	search       searchFlags

	until       *start // Where to stop, or nil for the end.
	provisional provisional

	// These are set by bounds.
	topicID  kadm.TopicID
	heldBack []topicPartition // Their last stable offset is below their end.
}

const consumeHelp = `Print the records of a topic from any broker that speaks the Kafka protocol, up to its end offsets when the command
starts, or indefinitely with --follow. With --format lines each line is a value or, with --key-separator, key,
separator and value; a null key is empty. With --format json each line is an object with the whole record; bytes
that are not UTF-8 appear in key_base64 and value_base64. On a terminal, control characters are escaped; a pipe
or file gets keys and values byte for byte.

Aborted records are left out, and a partition ends before its first open transaction, which standard error then reports.

With --group the command reads the partitions that the group assigns to it. It starts at the committed offsets, or
at --from if there are none, and commits what it has printed. Without --follow it exits once its partitions are read.

With --share the topic is a work queue: each record goes to one member of the share group, and is acknowledged once it is
printed. Without --follow the command exits once the group has finished the records that existed when it started.
--format json adds delivery_count.
--acknowledge release reads one batch of each partition. This is not a peek: it counts as a delivery of those records.

With --schema-registry, keys and values in Confluent's wire format (Avro, Protobuf, JSON Schema) are printed as JSON:
in place of the raw bytes with --format lines, and beside them in key_decoded and value_decoded with --format json. One that
cannot be decoded is printed as it is, with the reason on standard error or in key_error and value_error.
To log in to the registry, set ` + registryLoginVariable + `=USER:PASSWORD in the environment.

--key-format and --value-format print what Kafka's serializers wrote in the same way: long, int, short, double, float, uuid, or
any bytes as hex. The windowed keys of Kafka Streams are time-window, session-window, and window-store in a changelog;
time-window:long also names the key within. auto guesses for each record that is not readable text, and is the default
on a terminal. string turns decoding off.

--search finds a text in keys, values and headers, also where JSON spells it with escapes or other spaces. --where compares fields
of a JSON or decoded value as jq writes them, with ==, !=, <, <=, > and >=, joined by "and" and "or": .items[0].price > 10, or
.tags[] == "new" for any element. --count then counts the matches. Standard error says how many records could not be read.

--from says where to begin in each partition, and --until before which record to stop:
  start             the oldest record (the default); also earliest, beginning
  end               only new records; also latest
  N                 offset N
  -N                N offsets before the end; transaction markers count as offsets
  time:T            the first record at or after T: milliseconds since 1970 or ISO 8601, UTC if it has no zone`

func consumeCommand(a *base.App) *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Print the records of a topic",
		Long:  consumeHelp,
		Example: `  millrace consume greetings
  millrace consume orders --from time:2026-01-31T12:00:00Z --format json --count 10
  millrace consume orders --from time:2026-01-30 --until time:2026-01-31
  millrace consume orders --follow --from end
  millrace consume orders --where '.city == "Oslo" and .total > 100'
  millrace consume orders --schema-registry http://localhost:8081
  millrace consume counts -K ' ' --key-format time-window --value-format long
  millrace consume orders --group billing --follow
  millrace consume jobs --share workers --follow`,
		Args: base.OneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.beginning && cmd.Flags().Changed("from") {
				return base.Usagef("--from-beginning and --from both say where to begin: give one")
			}
			if err := f.resolveIsolation(); err != nil {
				return err
			}
			if err := f.share.check(cmd); err != nil {
				return err
			}
			if err := f.decode.open(a.Environ, a.OutTerminal); err != nil {
				return err
			}
			if err := f.search.open(a, cmd); err != nil {
				return err
			}
			return f.client.BlameAddresses(cmd.Context(), consume(cmd.Context(), a, args[0], &f))
		},
	}
	f.client.Add(cmd)
	f.group.add(cmd)
	f.share.add(cmd)
	f.decode.add(cmd)
	f.search.add(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&f.format, "format", "f", "lines", "lines or json")
	flags.StringVarP(&f.from, "from", "o", "start", "start, end, an offset, -N before the end, or time:T")
	flags.StringVar(&f.to, "until", "", "stop before this place in each partition: an offset, -N before the end, or time:T")
	flags.BoolVar(&f.beginning, "from-beginning", false, "the same as --from start")
	flags.Int64VarP(&f.count, "count", "n", 0, "stop after this many records; 0 means no limit")
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "partition to read; all if not given; repeatable")
	flags.BoolVar(&f.follow, "follow", false, "keep waiting for new records")
	flags.StringVar(&f.isolation, "isolation-level", "read_committed",
		"read_committed, or read_uncommitted to print the records of aborted and open transactions too")
	flags.BoolVar(&f.committed, "read-committed", false, "the same as --isolation-level read_committed")
	flags.StringVarP(&f.keySeparator, "key-separator", "K", "", `print key and separator before each value; \t is a tab`)
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "print no progress")
	return cmd
}

// resolveIsolation sets committed from --isolation-level, in any of its usual spellings.
func (f *consumeFlags) resolveIsolation() error {
	switch strings.TrimPrefix(strings.NewReplacer("_", "", "-", "", " ", "", ".", "").Replace(strings.ToLower(f.isolation)), "read") {
	case "committed":
		f.committed = true
	case "uncommitted":
		if f.committed {
			return base.Usagef("--read-committed contradicts --isolation-level %s: give one", f.isolation)
		}
	default:
		return base.Usagef("--isolation-level %q is neither read_committed nor read_uncommitted", f.isolation)
	}
	return nil
}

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

func (f *consumeFlags) check() (start, error) {
	if f.format != "lines" && f.format != "json" {
		return start{}, base.Usagef("--format %q is neither lines nor json", f.format)
	}
	if f.format == "json" && f.keySeparator != "" {
		return start{}, base.Usagef("--key-separator is for --format lines")
	}
	if f.count < 0 {
		return start{}, base.Usagef("--count %d must be 0 or more", f.count)
	}
	if err := checkPartitions(f.partitions); err != nil {
		return start{}, err
	}
	if err := f.parseUntil(); err != nil {
		return start{}, err
	}
	from, err := parseStart("from", f.from)
	if err != nil {
		return from, err
	}
	return from, f.group.check(f, from)
}

func (f *consumeFlags) parseUntil() error {
	if f.to == "" {
		return nil
	}
	if f.follow || f.share.id != "" {
		return base.Usagef("--until cannot be used with --follow or --share")
	}
	until, err := parseStart("until", f.to)
	f.until = &until
	return err
}

// checkPartitions validates the values of --partition.
func checkPartitions(partitions []int32) error {
	for _, p := range partitions {
		if p < 0 {
			return base.Usagef("--partition %d must be 0 or more", p)
		}
	}
	return nil
}

func consume(parent context.Context, a *base.App, topic string, f *consumeFlags) error {
	from, err := f.check()
	if err != nil {
		return err
	}
	if f.share.id != "" {
		f.committed = false // The group's config decides, so its end may be the log's.
		return consumeShared(parent, a, topic, f)
	}
	if from.kind == fromTime {
		a.WarnOfSeconds("from", from.number)
	}
	if f.until != nil && f.until.kind == fromTime {
		a.WarnOfSeconds("until", f.until.number)
	}
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.KeepRetryableFetchErrors(), kgo.FetchMaxWait(500 * time.Millisecond)}
	if f.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if f.group.id != "" {
		return consumeInGroup(parent, a, topic, f, from, opts)
	}
	ctx, stop := base.Interruptible(parent)
	defer stop()
	client, err := f.client.Consumer(ctx, append(opts, kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	starts, ends, err := f.bounds(ctx, f.client.Session(client), topic, from)
	if err != nil {
		return err
	}
	c := newConsumption(a, topic, client, f, starts, ends)
	assigned := map[int32]kgo.Offset{}
	for p, at := range starts {
		if !f.follow && at >= ends[p] {
			delete(ends, p) // nothing to read there
			continue
		}
		assigned[p] = kgo.NewOffset().At(at)
	}
	if len(assigned) == 0 {
		f.noteHeldBack(a.Err)
		return f.provisional.shortfall()
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: assigned})
	return printRecords(ctx, a, c, f, c.run)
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

func newConsumption(a *base.App, topic string, client *kgo.Client, f *consumeFlags, starts, ends map[int32]int64) *consumption {
	s := f.client.Session(client)
	hint := func(topic string, partition int32, offset int64) (string, bool) {
		return askStoreHint(s, topic, partition, offset)
	}

	c := &consumption{
		topic: topic, topicID: f.topicID, idChecked: time.Now(), client: client,
		ends: ends, follow: f.follow, committed: f.committed, left: f.count,
		patience: newPatience(topic, f.client.Timeout, starts, hint),
		out:      bufio.NewWriterSize(a.Out, 1<<16),
		warnings: a.Err,
		query:    f.search.query,
	}
	c.traffic = f.client.Traffic()
	c.decoder = &recordDecoder{decodeFlags: &f.decode, warnings: a.Err, warned: map[string]bool{}}
	c.decoder.usesKeys = f.format == "json" || f.keySeparator != "" || f.search.text != ""
	c.write = c.writeLine(f.keySeparator, a.OutTerminal)
	if f.format == "json" {
		c.write = c.writeJSON(a.OutTerminal)
	}
	return c
}

// printRecords calls run with a progress display, and flushes the output afterwards.
func printRecords(ctx context.Context, a *base.App, c *consumption, f *consumeFlags, run func(context.Context) error) error {
	if f.follow && !f.quiet {
		f.noteHeldBack(a.Err)
	}

	// Show no progress line if the records themselves go to the terminal.
	c.progress = base.StartProgress(a.Err, "consumed", a.Terminal && !a.OutTerminal && !f.quiet)
	err := run(ctx)
	if flushErr := c.out.Flush(); err == nil {
		err = flushErr
	}
	c.progress.Finish(a.Terminal && !a.OutTerminal && !f.quiet)
	c.unread.report(a.Err)

	counted := f.count > 0 && c.left == 0
	if err == nil && !f.follow && !counted {
		f.noteHeldBack(a.Err)
		err = f.provisional.shortfall()
	}
	return err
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

// consumption is one run of consume.
type consumption struct {
	topic     string
	topicID   kadm.TopicID
	idChecked time.Time
	client    *kgo.Client
	member    *membership     // nil without a group
	ends      map[int32]int64 // End offsets of the unfinished partitions; with follow, the last known ones.
	follow    bool
	committed bool  // the isolation level is read_committed
	left      int64 // Records still to print; 0 from the start means no limit.
	patience  *patience
	traffic   *remote.Transfers
	out       *bufio.Writer
	write     func(decodedRecord) error
	decoder   *recordDecoder
	query     *search.Query // nil if all records are printed
	unread    unreadRecords
	progress  *base.Progress

	warnings io.Writer
	warned   bool // Whether the current stall has been reported.
}

func (c *consumption) run(ctx context.Context) error {
	started := true
	for {
		if c.member != nil {
			c.client.AllowRebalance()
		}
		poll, cancel := context.WithTimeout(ctx, pollInterval)
		began := time.Now()
		fetches := c.client.PollFetches(poll)
		cancel()
		c.noteWait(began)
		if ctx.Err() != nil {
			return c.interrupted()
		}
		if c.member != nil {
			var err error
			started, err = c.member.join(c)
			if err != nil {
				return err
			}
		}
		for iter := fetches.RecordIter(); !iter.Done(); {
			done, err := c.take(ctx, iter.Next())
			if err != nil || done {
				return err
			}
		}
		// Flush before the next poll, and before returning an error.
		if err := c.out.Flush(); err != nil {
			return err
		}
		if c.member != nil {
			if err := c.member.commit(ctx, c.client); err != nil {
				return err
			}
		}
		if !c.follow && fetches.NumRecords() == 0 {
			c.passRemoved(ctx)
		}
		if !c.follow && started && len(c.ends) == 0 {
			return nil
		}
		if err := c.fault(fetches); err != nil {
			return err
		}
		if err := c.checkTopicID(ctx, fetches); err != nil {
			return err
		}
		if c.follow {
			c.watch(fetches)
		}
	}
}

// noteWait counts a wait for the broker against the timeout. Only the time since a transfer last made progress counts.
func (c *consumption) noteWait(began time.Time) {
	waited := time.Since(began)
	idle := c.traffic.Idle(began)
	if idle < waited {
		c.patience.waited = 0
	}
	c.patience.wait(idle)
}

// watch warns, under --follow, when reading has stalled because the object store fails.
func (c *consumption) watch(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			c.ends[p.Partition] = max(c.ends[p.Partition], p.HighWatermark)
		}
	})
	if c.patience.roundOver() {
		c.warnOfStall(c.patience.stalled(c.ends))
	}
}

// warnOfStall reports a stall once, since --follow keeps waiting. A nil stall means that there is none.
func (c *consumption) warnOfStall(stall error) {
	if stall != nil && !c.warned {
		base.PrintError(c.warnings, fmt.Errorf("%w; still waiting", stall))
	}
	c.warned = stall != nil
}

func (c *consumption) interrupted() error {
	if c.follow {
		return nil // An interrupt is the normal way to end --follow.
	}
	return errors.New("interrupted before the end")
}

// checkTopicID fails if the topic was deleted and created again: the client would wait for the old one for ever.
func (c *consumption) checkTopicID(ctx context.Context, fetches kgo.Fetches) error {
	const interval = 5 * time.Second
	if fetches.NumRecords() > 0 || time.Since(c.idChecked) < interval || c.topicID == (kadm.TopicID{}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*pollInterval)
	defer cancel()
	topics, _ := kadm.NewClient(c.client).ListTopics(ctx, c.topic) // the fetches will report any error
	c.idChecked = time.Now()
	if t, ok := topics[c.topic]; ok && t.Err == nil && t.ID != c.topicID {
		return fmt.Errorf("topic %s was deleted and created again: run the command again to read the new one", c.topic)
	}
	return nil
}

// fault returns the first error that is not retriable, or that has lasted too long.
func (c *consumption) fault(fetches kgo.Fetches) error {
	var fault error
	fetches.EachError(func(_ string, partition int32, err error) {
		if fault == nil && partition >= 0 {
			fault = c.patience.failed(partition, err)
		}
	})
	if fault == nil && !c.follow {
		fault = c.patience.over(c.ends)
	}
	return fault
}

// take prints one record. It returns true once --count is reached.
func (c *consumption) take(ctx context.Context, r *kgo.Record) (done bool, err error) {
	c.patience.advance(r.Partition, r.Offset+1)
	end, unfinished := c.ends[r.Partition]
	beyond := !c.follow && (!unfinished || r.Offset >= end)
	if !c.follow && unfinished && r.Offset >= end-1 {
		delete(c.ends, r.Partition)
	}
	if beyond {
		return false, nil
	}
	if r.Attrs.IsControl() {
		c.member.passed(r)
		return false, nil
	}
	decoded := c.decoder.decode(ctx, r)
	if !c.selects(decoded) {
		return false, nil
	}
	if err := c.write(decoded); err != nil {
		return true, err
	}
	c.progress.Add(len(r.Key) + len(r.Value))
	c.member.passed(r)
	if c.left > 0 {
		c.left--
		return c.left == 0, nil
	}
	return false, nil
}

// writeLine returns a function that prints payloads unchanged, except that it escapes control characters for a terminal.
func (c *consumption) writeLine(separator string, terminal bool) func(decodedRecord) error {
	write := c.out.Write
	if terminal {
		write = func(b []byte) (int, error) { return c.out.WriteString(escape.Text(string(b))) }
	}
	return func(r decodedRecord) error {
		if separator != "" {
			write(c.decoder.text(r.Record, r.key, r.Key))
			c.out.WriteString(separator)
		}
		write(c.decoder.text(r.Record, r.value, r.Value))
		return c.out.WriteByte('\n') // bufio.Writer also returns the errors of earlier writes here.
	}
}

func (c *consumption) writeJSON(terminal bool) func(decodedRecord) error {
	encoder := recordjson.NewEncoder(c.out)
	if terminal {
		encoder = recordjson.NewEncoder(escape.JSON(c.out))
	}
	return func(r decodedRecord) error { return encoder.Encode(r.json()) }
}
