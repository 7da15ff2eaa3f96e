package admin

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
	"millrace/admin/serdes"
	"millrace/engine/model"
	"millrace/node/partition"
)

// An export reads each match a second time, whole, once it is certain to be in the response. A merge buffers matches of up to listMax
// partitions, which it could not afford at their full size.

// exportedHeadersMax limits the headers of an exported record, as wholeBytesMax does its parts. A larger record is listed without its
// exported form.
const exportedHeadersMax = 1000

// exporter sets the Exported field of one match.
type exporter struct {
	*merge
	match *record
	found bool
}

// export adds its exported form to a match of a track. A transaction's marker has none, since consume leaves it out.
func (m *merge) export(t *track, match *record) error {
	if match.Control {
		return nil
	}
	e := &exporter{merge: m, match: match}
	_, err := scanOnce(m.request, &m.reader, t.log, match.Offset, match.Offset+1, e)
	if err == nil && !e.found {
		err = errors.New("a record was deleted while it was read")
	}
	return err
}

// Visit implements partition.Visitor.
func (e *exporter) Visit(r *partition.Record) bool {
	e.found = r.Offset == e.match.Offset
	e.read += r.StoredBytes
	headers := model.ReadHeaders(r.Headers)
	if !e.found || max(len(r.Key), len(r.Value), len(r.Headers)) > wholeBytesMax || headers.Count() > exportedHeadersMax {
		return false
	}

	j := recordjson.New(&kgo.Record{
		Topic: e.topic, Partition: e.match.Partition, Offset: r.Offset, LeaderEpoch: r.Append.LeaderEpoch,
		Timestamp: time.UnixMilli(e.match.Timestamp), Key: r.Key, Value: r.Value,
	})
	j.TopicPartitions = e.partitions
	if r.Append.Flags&model.FlagLogAppendTime != 0 {
		j.TimestampType = recordjson.LogAppendTime
	}
	var h model.Header
	for headers := model.ReadHeaders(r.Headers); headers.Next(&h); {
		j.Headers = append(j.Headers, recordjson.NewHeader(h.Name, h.Value))
	}
	j.SetDecoded(e.decode(unguessed(e.formats[0]), r.Key), e.decode(unguessed(e.formats[1]), r.Value))

	if line, err := j.AppendLine(nil); err == nil {
		e.match.Exported = string(line)
	}
	return false
}

// unguessed keeps only a format that was named, as consume does for a file.
func unguessed(f serdes.Format) serdes.Format {
	if f.Named() {
		return f
	}
	return serdes.Format{}
}
