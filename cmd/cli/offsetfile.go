package cli

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/textfile"
)

const (
	offsetFileBytesMax  = 256 << 20
	offsetFileFaultsMax = 20
)

// offsetFile holds the offsets for one group from the CSV file of reset-offsets.
type offsetFile struct {
	path    string
	offsets map[topicPartition]fileOffset
	others  int                      // The number of rows for other groups.
	saved   map[topicPartition]int64 // The records in the backup; see translate.
}

type fileOffset struct {
	offset int64
	line   int
}

// csvRow is one row of the file. Its cells are trimmed, and trailing empty cells are dropped.
type csvRow struct {
	cells []string
	line  int
}

// readOffsetFile reads rows of [GROUP,]TOPIC,PARTITION,OFFSET, or the columns that a header row names.
func readOffsetFile(path, group string) (*offsetFile, error) {
	text, err := textfile.Read(path, offsetFileBytesMax)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("%s is not text: save it as CSV in UTF-8", path)
	}
	columns, rows, err := findColumns(splitCSV(text))
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	f := &offsetFile{path: path, offsets: map[topicPartition]fileOffset{}}
	for _, row := range rows {
		if err := f.add(row, columns, group); err != nil {
			return nil, fmt.Errorf("%s line %d: %w", path, row.line, err)
		}
	}
	if len(f.offsets) == 0 {
		return nil, fmt.Errorf("%s has no offsets for group %s: a row is [GROUP,]TOPIC,PARTITION,OFFSET", path, escape.Label(group))
	}
	return f, nil
}

// splitCSV parses text with whichever delimiter yields the most rows of at least three cells. It drops comments and empty rows.
func splitCSV(text []byte) (best []csvRow) {
	most := -1
	for _, delimiter := range ",;\t| " {
		r := csv.NewReader(bytes.NewReader(text))
		r.Comma, r.Comment, r.FieldsPerRecord, r.LazyQuotes, r.TrimLeadingSpace = delimiter, '#', -1, true, delimiter != '\t'
		var rows []csvRow
		complete := 0
		for cells, err := r.Read(); err == nil; cells, err = r.Read() { // with these options the only error is io.EOF
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			for len(cells) > 0 && cells[len(cells)-1] == "" {
				cells = cells[:len(cells)-1]
			}
			if len(cells) == 0 || strings.HasPrefix(cells[0], "sep=") { // Excel's note of the delimiter
				continue
			}
			line, _ := r.FieldPos(0)
			rows = append(rows, csvRow{cells, line})
			if len(cells) >= 3 {
				complete++
			}
		}
		if complete > most && (delimiter != ' ' || most == 0) { // spaces also occur in titles and as padding
			best, most = rows, complete
		}
	}
	return best
}

// findColumns returns the names of the columns and the rows of data. Titles above a header row are dropped.
func findColumns(rows []csvRow) (columns []string, data []csvRow, err error) {
	first := slices.IndexFunc(rows, func(r csvRow) bool { return len(r.cells) >= 3 })
	if first < 0 || !isHeader(rows[first]) {
		columns = []string{"group", "topic", "partition", "offset"}
		if first < 0 || len(rows[first].cells) != len(columns) {
			columns = columns[1:]
		}
		return columns, rows, nil
	}
	header, times := rows[first], map[string]int{}
	for _, cell := range header.cells {
		columns = append(columns, columnName(cell))
		times[columnName(cell)]++
	}
	for _, name := range []string{"topic", "partition", "offset"} {
		if times[name] != 1 {
			return nil, nil, fmt.Errorf("line %d: the header has %d columns for the %s and needs exactly one",
				header.line, times[name], name)
		}
	}
	return columns, slices.DeleteFunc(rows[first:], func(r csvRow) bool { return slices.Equal(r.cells, header.cells) }), nil
}

// isHeader reports whether no cell of the row begins with a digit. Column names cannot identify a header, since a topic may be
// named "topic".
func isHeader(row csvRow) bool {
	return !slices.ContainsFunc(row.cells, func(cell string) bool { return cell != "" && cell[0] >= '0' && cell[0] <= '9' })
}

func columnName(cell string) string {
	name := strings.NewReplacer(" ", "", "-", "", "_", "", ".", "").Replace(strings.ToLower(cell))
	switch name {
	case "newoffset", "currentoffset", "committedoffset", "committed":
		return "offset"
	case "consumergroup", "groupid", "groupname":
		return "group"
	case "topicname":
		return "topic"
	case "partitionid":
		return "partition"
	}
	return name
}

func (f *offsetFile) add(row csvRow, columns []string, group string) error {
	cell := func(name string) string {
		if i := slices.Index(columns, name); i < len(row.cells) {
			return row.cells[i]
		}
		return ""
	}
	joined, grouped := strings.Join(row.cells, ","), slices.Contains(columns, "group")
	if strings.Contains(joined, "\n") { // an unclosed quote would hide the rows below it
		return errors.New("a quoted cell does not end on this line")
	}
	if len(row.cells) > len(columns) || cell("topic") == "" || cell("offset") == "" || grouped && cell("group") == "" {
		return fmt.Errorf("%.100q is not %.100s", joined, strings.ToUpper(strings.Join(columns, ",")))
	}
	if grouped && cell("group") != group {
		f.others++
		return nil
	}
	partition, err := parseCell("partition", cell("partition"), 32)
	if err != nil {
		return err
	}
	offset, err := parseCell("offset", cell("offset"), 64)
	if err != nil {
		return err
	}
	at := topicPartition{cell("topic"), int32(partition)}
	if before, twice := f.offsets[at]; twice && before.offset != offset {
		return fmt.Errorf("%s partition %d has offset %d in line %d", at.Topic, at.Partition, before.offset, before.line)
	}
	f.offsets[at] = fileOffset{offset, row.line}
	return nil
}

// parseCell accepts 1500 and 1500.00, but neither 1.000, which depends on the locale, nor 1.5E+09, which has lost digits.
func parseCell(name, cell string, bits int) (int64, error) {
	digits := cell
	if i := strings.IndexAny(cell, ".,"); i > 0 && (cell[i+1:] == "0" || cell[i+1:] == "00") {
		digits = cell[:i]
	}
	n, err := strconv.ParseInt(digits, 10, bits)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%s %.40q is not a whole number of 0 or more; "+
			"write plain digits, without thousands separators or exponent", name, cell)
	}
	return n, nil
}

// translate replaces each offset by the number of records before it in a backup, since restored records are numbered from 0. It drops
// the rows of topics that the backup lacks.
func (f *offsetFile) translate(backup string) error {
	file, err := os.Open(backup)
	if err != nil {
		return err
	}
	defer file.Close()

	before, topics := map[topicPartition]int64{}, map[string]bool{}
	f.saved = map[topicPartition]int64{}
	for decoder, n := json.NewDecoder(file), 1; ; n++ {
		var r struct {
			Topic     string `json:"topic"`
			Partition *int32 `json:"partition"`
			Offset    *int64 `json:"offset"`
		}
		err := decoder.Decode(&r)
		if err == io.EOF {
			break
		}
		if err == nil && (r.Topic == "" || r.Partition == nil || r.Offset == nil) {
			err = errors.New("it lacks its topic, partition or offset")
		}
		if err != nil {
			return fmt.Errorf("%s record %d: %w; --translate needs the output of `millrace consume --format json`", backup, n, err)
		}

		at := topicPartition{r.Topic, *r.Partition}
		topics[r.Topic] = true
		f.saved[at]++
		if *r.Offset < f.offsets[at].offset {
			before[at]++
		}
	}

	for at, row := range f.offsets {
		f.offsets[at] = fileOffset{before[at], row.line}
		if !topics[at.Topic] {
			delete(f.offsets, at)
		}
	}
	if len(f.offsets) == 0 {
		return fmt.Errorf("%s has no record of a topic for which %s has an offset", backup, f.path)
	}
	return nil
}

// partitions returns the file's partitions, or an error with the lines of those that do not exist.
func (f *offsetFile) partitions(ctx context.Context, adm *remote.Session) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	for tp := range f.offsets {
		set.Add(tp.Topic, tp.Partition)
	}
	details, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	named := partitionsOf(set)
	slices.SortFunc(named, func(a, b topicPartition) int { return f.offsets[a].line - f.offsets[b].line })
	var faults []error
	for _, tp := range named {
		if err := missingPartition(details, tp); err != nil {
			faults = append(faults, fmt.Errorf("%s line %d: %w", f.path, f.offsets[tp].line, err))
		}
		if len(faults) == offsetFileFaultsMax {
			break
		}
	}
	if len(faults) > 0 {
		return nil, fmt.Errorf("nothing was committed:%s", listed(errors.Join(faults...)))
	}
	return set, nil
}

func missingPartition(details kadm.TopicDetails, tp topicPartition) error {
	if topic, ok := details[tp.Topic]; ok {
		if topic.Err == nil && int(tp.Partition) >= len(topic.Partitions) {
			return remote.NoPartition(tp.Topic, tp.Partition, len(topic.Partitions))
		}
		return remote.Explain(tp.Topic, topic.Err)
	}
	for name := range details {
		if strings.EqualFold(name, tp.Topic) {
			return fmt.Errorf("there is no topic %q; did you mean %q?", tp.Topic, name)
		}
	}
	return fmt.Errorf("there is no topic %.250q; see `millrace topic list`", tp.Topic)
}

// writeOffsetFile writes rows in the format that readOffsetFile and kafka-consumer-groups --from-file read.
func writeOffsetFile(w io.Writer, rows []resetRow) error {
	var text bytes.Buffer
	for _, r := range rows {
		escape.Fprintf(&text, "%s,%d,%d\n", r.Topic, r.Partition, r.After)
	}
	_, err := text.WriteTo(w)
	return err
}
