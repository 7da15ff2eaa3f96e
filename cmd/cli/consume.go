package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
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
