// Package footprint estimates the size of logs on disk compared with their uncompressed content, and how small keeping batches
// compressed would make them. It samples segment files, so it costs the data path nothing and works whether or not a broker is
// running.
package footprint

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/topicconfig"
)

// Each log is sampled at 2 to 16 positions; the more logs there are, the fewer.
const (
	probesMin = 2
	probesMax = 16
	probesAll = 256
)

// Size describes one log or the sum of several. The zero value means empty or unknown.
type Size struct {
	Bytes   int64 `json:"bytes"`         // on disk
	Content int64 `json:"content_bytes"` // of the uncompressed records
	Packed  int64 `json:"packed_bytes"`  // on disk with millrace.keep.compressed=auto; Bytes if it keeps batches already
}

// Plus returns the sum of two sizes.
func (s Size) Plus(t Size) Size {
	return Size{Bytes: s.Bytes + t.Bytes, Content: s.Content + t.Content, Packed: s.Packed + t.Packed}
}

// Log is one shard to estimate.
type Log struct {
	FS      diskio.FS
	DataDir string
	ID      model.ShardID
	Topic   string
	// Config is nil if unknown. Whatever it says, the topic counts as packed if its newest samples are.
	Config *topicconfig.Topic
	// LogBytes and DiskBytes leave out padding.
	LogBytes, DiskBytes int64
	Size                Size // the result

	segments []segment
	bytes    int64
}

type segment struct {
	path  string
	bytes int64
}

// Estimate sorts logs by size, largest first, and sets their Size until the deadline. Unreadable logs are skipped.
func Estimate(logs []Log, deadline time.Time) {
	// Listing may take half of the time. Both steps handle at least one log, however near the deadline is.
	listUntil := time.Now().Add(time.Until(deadline) / 2)
	for i := 0; i < len(logs) && (i == 0 || time.Now().Before(listUntil)); i++ {
		logs[i].list()
	}
	slices.SortStableFunc(logs, func(a, b Log) int { return cmp.Compare(b.bytes, a.bytes) })

	var s sampler
	for i := 0; i < len(logs) && logs[i].bytes > 0 && (i == 0 || time.Now().Before(deadline)); i++ {
		probes := min(max(probesAll/len(logs), probesMin), probesMax)
		logs[i].estimate(&s, int64(probes))
	}
}

// list finds the log's segment files that hold more than a header.
func (l *Log) list() {
	dir := filepath.Join(l.DataDir, l.ID.String())
	names, _ := l.FS.List(dir) // a shard without records has no directory
	for _, name := range names {
		if _, _, ok := ondisk.ParseSegmentName(name); !ok {
			continue
		}
		path := filepath.Join(dir, name)
		if size, err := ondisk.StatSegment(l.FS, path); err == nil && size.LogBytes > ondisk.SegmentHeaderSize {
			l.segments = append(l.segments, segment{path: path, bytes: size.LogBytes})
			l.bytes += size.LogBytes
		}
	}
}

// estimate sets l.Size from the average of the ratios found at evenly spaced positions. It leaves it unset if no probe finds an append.
func (l *Log) estimate(s *sampler, probes int64) {
	s.identity = l.ID.Identity()
	s.config = cmp.Or(l.Config, new(topicconfig.Topic))
	s.topic = l.Topic
	s.lastPacked = false

	var content, packed, found float64
	width := min(l.bytes/probes, probeBytes)
	for i := range probes {
		position := (l.bytes - width) * i / (probes - 1)
		segments := l.segments
		for len(segments) > 1 && position >= segments[0].bytes {
			position -= segments[0].bytes
			segments = segments[1:]
		}

		got := s.probe(l.FS, segments[0].path, position, position+width)
		if got.Bytes > 0 {
			content += float64(got.Content) / float64(got.Bytes)
			packed += float64(got.Packed) / float64(got.Bytes)
			found++
		}
	}
	if found == 0 {
		return
	}

	l.Size = Size{
		Bytes:   l.DiskBytes,
		Content: int64(content / found * float64(l.LogBytes)),
		Packed:  int64(packed / found * float64(l.LogBytes)),
	}
	// The newest compressed batch is stored compressed already, so the setting has nothing more to save.
	if s.lastPacked {
		l.Size.Packed = l.DiskBytes
	}
}
