// Package inspectcmd has the command inspect, which reads and repairs a data directory.
package inspectcmd

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/admin/recordjson"
	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/engine/inspect"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/node/datadir"
)

// inspectFlags are the options of inspect.
type inspectFlags struct {
	dir        string
	topics     []string
	partitions []int32
	appends    bool
	records    bool
	state      bool
	json       bool
	repair     bool
	dryRun     bool
	skipEntry  uint64
}

// Inspect returns the command `millrace inspect`.
func Inspect(a *base.App) *cobra.Command {
	var f inspectFlags
	cmd := &cobra.Command{
		Use:   "inspect",
		Short: "Read a data directory without a broker and verify every checksum",
		Long: `Read a data directory without a broker, whether one runs on it or not, and verify every checksum. If the broker has
several data directories (log.dirs), name one; the first line of output shows its role. The first damage in each
segment is printed with file, position and the next good offset. The exit code is 1 if there is damage or if
nothing is found to read. "offsets A to B" names the first and the last; end_offset in JSON is the one after it.

If a broker refuses to start, --repair shows what would fix that, and --repair --dry-run=false does it. No broker
may run on the directory; replaced files are kept beside the new ones. Without --repair nothing is changed.

With --json each line is an object: its type is directory, note, shard, segment, append, record, state, damage or, last, summary.`,
		Example: `  millrace inspect --data-dir ./data
  millrace inspect --data-dir ./data --topic orders --partition 0 --records
  millrace inspect --data-dir ./data --repair --dry-run=false`,
		Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error { return runInspect(a, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.dir, "data-dir", "d", "", "data directory of a broker")
	flags.StringArrayVarP(&f.topics, "topic", "t", nil, "only shards of this topic; repeatable")
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "only shards of this partition; repeatable")
	flags.BoolVar(&f.appends, "appends", false, "list appends")
	flags.BoolVar(&f.records, "records", false, "list appends and records")
	flags.BoolVar(&f.state, "state", false, "show the state derived from each log, such as producers and leader epochs")
	flags.BoolVar(&f.json, "json", false, "print JSON, one object per line")
	flags.BoolVar(&f.repair, "repair", false, "show how to repair a directory on which the broker refuses to start")
	flags.BoolVar(&f.dryRun, "dry-run", true, "with --repair: change nothing")
	flags.Uint64Var(&f.skipEntry, "skip-entry", 0,
		"with --repair: drop this unreadable entry of the cluster state, as named by the failed start")
	return cmd
}

func runInspect(a *base.App, f *inspectFlags) error {
	if f.dir == "" {
		return base.Usagef("name the data directory: --data-dir DIR")
	}
	if f.skipEntry != 0 && !f.repair {
		return base.Usagef("--skip-entry needs --repair")
	}
	info, err := os.Stat(f.dir)
	if err != nil && strings.Contains(f.dir, ",") {
		return base.Usagef("--data-dir %s: inspect reads one directory at a time: name one of these", f.dir)
	} else if err != nil {
		return fmt.Errorf("data directory: %w", err)
	} else if !info.IsDir() {
		return fmt.Errorf("data directory: %s is not a directory", f.dir)
	}
	fs := diskio.Plain() // the directory stays as it is, and may be read-only
	defer fs.Close()
	if f.repair {
		return repair(a, f, fs)
	}
	out := bufio.NewWriterSize(a.Out, 1<<16)
	i := &inspection{flags: f, out: out, encoder: json.NewEncoder(escape.JSON(out))}
	i.encoder.SetEscapeHTML(false)
	role, unknown := datadir.RoleOf(f.dir)
	if unknown == nil {
		err = i.directory(role)
	}
	if err == nil && unknown == nil && len(f.topics)+len(f.partitions) == 0 {
		if damage := offline.CheckState(a.Context, f.dir); damage != nil {
			err = i.damage(&inspect.Corruption{Path: filepath.Join(f.dir, "meta"), Offset: -1, Err: damage})
		}
	}
	if err == nil {
		err = inspect.Walk(f.dir, fs, i.visitor())
	}
	if err == nil && i.stopsConsumers {
		err = i.note(damageAdvice(f.dir))
	}
	if err == nil {
		err = i.summary()
	}
	if flushErr := out.Flush(); err == nil {
		err = flushErr
	}
	if err == nil && i.total.Damages > 0 {
		return base.ErrQuiet
	}
	if err == nil && i.total.Shards == 0 {
		return nothing(a, f, i.all, unknown)
	}
	return err
}

// nothing explains why no shard was printed. That is an error unless the directory belongs to a broker without partitions.
// unknown is the reason why the directory was not recognised as a broker's, or nil.
func nothing(a *base.App, f *inspectFlags, all int64, unknown error) error {
	filtered := len(f.topics) > 0 || len(f.partitions) > 0
	switch {
	case unknown != nil && all == 0:
		return fmt.Errorf("%s is not a broker's data directory: it has neither broker.lock nor partitions (%w); "+
			"--data-dir must be one of the broker's log.dirs", f.dir, unknown)
	case filtered && all == 0:
		return fmt.Errorf("%s has no partitions yet, so none matches --topic and --partition", f.dir)
	case filtered:
		return fmt.Errorf("none of the %s in %s matches --topic and --partition; without them all are listed",
			base.Count(all, "shard"), f.dir)
	}
	escape.Fprintf(a.Err, "%s is a broker's data directory and has no partitions yet\n", f.dir)
	return nil
}

// inspection prints what inspect.Walk finds.
type inspection struct {
	flags   *inspectFlags
	out     *bufio.Writer
	encoder *json.Encoder
	topic   string
	all     int64 // The number of shards, including those filtered out.
	// appends and records count within the current segment.
	appends, records int64
	total            inspectSummary
	stopsConsumers   bool // some damage does, unlike a torn tail
}

type inspectSummary struct {
	Type     string `json:"type"`
	Shards   int64  `json:"shards"`
	Segments int64  `json:"segments"`
	Appends  int64  `json:"appends"`
	Records  int64  `json:"records"`
	Bytes    int64  `json:"bytes"`
	Damages  int64  `json:"damages"`
}

func (i *inspection) visitor() *inspect.Visitor {
	v := &inspect.Visitor{Shard: i.shard, Segment: i.segment, Append: i.append, Record: i.recordVisitor(), End: i.end,
		Damage: i.damage, Note: i.note}
	if i.flags.state {
		i.addState(v)
	}
	return v
}

func (i *inspection) recordVisitor() func(*inspect.SegmentInfo, *model.AppendHeader, *model.Record) error {
	if !i.flags.records {
		return nil
	}
	return i.record
}

// print writes an object or, without --json, a line.
func (i *inspection) print(object any, format string, args ...any) error {
	if i.flags.json {
		return i.encoder.Encode(object)
	}
	_, err := fmt.Fprintln(i.out, escape.Text(fmt.Sprintf(format, args...)))
	return err
}

// directory prints the role of the inspected directory among its broker's data directories.
func (i *inspection) directory(r datadir.Role) error {
	object := struct {
		Type    string   `json:"type"`
		Path    string   `json:"path"`
		Role    string   `json:"role"`
		First   string   `json:"first,omitempty"`
		NodeID  *int32   `json:"node_id,omitempty"`
		Further []string `json:"further,omitempty"`
	}{Type: "directory", Path: i.flags.dir, Role: "only", First: r.First, Further: r.Further}
	line := "the only data directory of its broker"
	switch {
	case r.First != "":
		object.Role, object.NodeID = "further", &r.NodeID
		line = fmt.Sprintf("a further data directory of broker %d, whose topics, settings and groups are in %s", r.NodeID, r.First)
	case len(r.Further) > 0:
		object.Role = "first"
		line = "the first data directory of its broker; more partitions are in " + strings.Join(r.Further, ", ")
	}
	return i.print(object, "%s: %s", i.flags.dir, line)
}

func (i *inspection) shard(s *inspect.ShardInfo) error {
	i.all++
	// A shard whose topic is unknown matches every --topic.
	if len(i.flags.topics) > 0 && s.Topic != "" && !slices.Contains(i.flags.topics, s.Topic) ||
		len(i.flags.partitions) > 0 && !slices.Contains(i.flags.partitions, s.ID.Partition) {
		return inspect.ErrSkipShard
	}
	i.topic = s.Topic
	i.total.Shards++
	return i.print(struct {
		Type      string `json:"type"`
		Shard     string `json:"shard"`
		Dir       string `json:"dir"`
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		LogStart  int64  `json:"log_start"`
		Segments  int    `json:"segments"`
	}{"shard", s.ID.String(), s.Dir, s.Topic, s.ID.Partition, s.LogStart, s.Segments},
		"topic %s partition %d: %s, shard %s", cmp.Or(s.Topic, "(unknown)"), s.ID.Partition, base.Count(int64(s.Segments), "segment"), s.ID)
}

func (i *inspection) segment(*inspect.SegmentInfo) error {
	i.appends, i.records = 0, 0
	i.total.Segments++
	return nil
}

func (i *inspection) end(s *inspect.SegmentInfo) error {
	i.total.Bytes += s.Bytes
	offsets := fmt.Sprintf("offsets %d to %d", s.BaseOffset, s.EndOffset-1)
	if s.EndOffset == s.BaseOffset {
		offsets = fmt.Sprintf("empty, begins at offset %d", s.BaseOffset)
	}
	return i.print(struct {
		Type        string `json:"type"`
		Path        string `json:"path"`
		Number      uint64 `json:"number"`
		Generation  uint32 `json:"generation"`
		BaseOffset  int64  `json:"base_offset"`
		EndOffset   int64  `json:"end_offset"`
		LeaderEpoch int32  `json:"leader_epoch"`
		Created     int64  `json:"created"`
		Bytes       int64  `json:"bytes"`
		FileBytes   int64  `json:"file_bytes"`
		Appends     int64  `json:"appends"`
		Records     int64  `json:"records"`
	}{"segment", s.Path, s.Number, s.Generation, s.BaseOffset, s.EndOffset, s.LeaderEpoch, s.Created,
		s.Bytes, s.FileBytes, i.appends, i.records},
		"  segment %d generation %d: %s, %s, %s, %d of %d bytes, epoch %d", s.Number, s.Generation, offsets,
		base.Count(i.appends, "append"), base.Count(i.records, "record"), s.Bytes, s.FileBytes, s.LeaderEpoch)
}

func (i *inspection) append(s *inspect.SegmentInfo, position int64, h *model.AppendHeader) error {
	i.appends++
	i.records += int64(h.RecordCount)
	i.total.Appends++
	i.total.Records += int64(h.RecordCount)
	if !i.flags.appends && !i.flags.records {
		return nil
	}
	return i.print(struct {
		Type          string `json:"type"`
		Position      int64  `json:"position"`
		Length        uint32 `json:"length"`
		Kind          string `json:"kind"`
		Flags         string `json:"flags"`
		Codec         string `json:"codec"`
		BaseOffset    int64  `json:"base_offset"`
		LastOffset    int64  `json:"last_offset"`
		Records       uint32 `json:"records"`
		Blocks        uint32 `json:"blocks"`
		LeaderEpoch   int32  `json:"leader_epoch"`
		BaseTimestamp int64  `json:"base_timestamp"`
		MaxTimestamp  int64  `json:"max_timestamp"`
		ProducerID    int64  `json:"producer_id"`
		ProducerEpoch int16  `json:"producer_epoch"`
		BaseSequence  int32  `json:"base_sequence"`
		LastSequence  int32  `json:"last_sequence"`
		BodyCodec     string `json:"body_codec"`
		ContentBytes  uint32 `json:"content_bytes,omitempty"`
	}{"append", position, h.Length, h.Kind.String(), h.Flags.String(), h.Codec.String(),
		h.BaseOffset, h.LastOffset, h.RecordCount, h.BlockCount,
		h.LeaderEpoch, h.BaseTimestamp, h.MaxTimestamp, h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.LastSequence,
		h.BodyCodec.String(), h.ContentLength},
		"    append at %d: %v, offsets %d to %d, %s, %d bytes, epoch %d, producer %d epoch %d sequences %d to %d",
		position, kindOf(h), h.BaseOffset, h.LastOffset, base.Count(int64(h.RecordCount), "record"), h.Length,
		h.LeaderEpoch, h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.LastSequence)
}

func kindOf(h *model.AppendHeader) string {
	if h.Packed() {
		return fmt.Sprintf("%s packed with %s from %d bytes", h.Kind, h.BodyCodec, h.ContentLength)
	}
	return h.Kind.String()
}

// inspectedRecord is a record in JSON, with the same field names as consume uses.
type inspectedRecord struct {
	Type        string              `json:"type"`
	Offset      int64               `json:"offset"`
	Timestamp   int64               `json:"timestamp"`
	Key         recordjson.Optional `json:"key,omitzero"`
	KeyBase64   *string             `json:"key_base64,omitempty"`
	Value       recordjson.Optional `json:"value,omitzero"`
	ValueBase64 *string             `json:"value_base64,omitempty"`
	Headers     []recordjson.Header `json:"headers,omitempty"`
}

func (i *inspection) record(_ *inspect.SegmentInfo, h *model.AppendHeader, r *model.Record) error {
	timestamp := h.BaseTimestamp + r.TimestampDelta
	if h.Flags&model.FlagLogAppendTime != 0 {
		timestamp = h.MaxTimestamp
	}
	if !i.flags.json {
		_, err := fmt.Fprintf(i.out,
			"      record %d: timestamp %d, key %s, value %s\n", r.Offset, timestamp, quoted(r.Key), quoted(r.Value))
		return err
	}
	j := inspectedRecord{Type: "record", Offset: r.Offset, Timestamp: timestamp}
	j.Key, j.KeyBase64 = recordjson.ToText(r.Key)
	j.Value, j.ValueBase64 = recordjson.ToText(r.Value)
	var err error
	j.Headers, err = storedHeaders(r.Headers)
	if err != nil {
		return fmt.Errorf("record %d: %w", r.Offset, err)
	}
	return i.encoder.Encode(j)
}

// quotedBytesMax limits how much of a key or value a line shows.
const quotedBytesMax = 100

func quoted(b []byte) string {
	if b == nil {
		return "null"
	}
	if len(b) > quotedBytesMax {
		return fmt.Sprintf("%q... (%d bytes)", b[:quotedBytesMax], len(b))
	}
	return fmt.Sprintf("%q", b)
}

// storedHeaders converts a record's stored headers to the JSON form that consume uses.
func storedHeaders(raw []byte) ([]recordjson.Header, error) {
	var headers []recordjson.Header
	reader := model.ReadHeaders(raw)
	for h := (model.Header{}); reader.Next(&h); {
		headers = append(headers, recordjson.NewHeader(h.Name, h.Value))
	}
	return headers, reader.Err()
}

// note prints a remark about a limitation of the inspection.
func (i *inspection) note(text string) error {
	return i.print(struct {
		Type string `json:"type"`
		Text string `json:"text"`
	}{"note", text}, "note: %s", text)
}

func (i *inspection) damage(d *inspect.Corruption) error {
	i.total.Damages++
	i.stopsConsumers = i.stopsConsumers || d.NextGood > 0
	return i.print(struct {
		Type     string `json:"type"`
		Path     string `json:"path"`
		Position int64  `json:"position"`
		Offset   int64  `json:"offset"`
		Error    string `json:"error"`
		NextGood int64  `json:"next_good_offset,omitempty"`
	}{"damage", d.Path, d.Position, d.Offset, d.Err.Error(), d.NextGood}, "  DAMAGE %v", d)
}

func (i *inspection) summary() error {
	i.total.Type = "summary"
	t := i.total
	return i.print(t, "%s, %s, %s, %s, %d bytes verified, %s", base.Count(t.Shards, "shard"), base.Count(t.Segments, "segment"),
		base.Count(t.Appends, "append"), base.Count(t.Records, "record"), t.Bytes, base.Count(t.Damages, "damage"))
}
