package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Space compares the data that remains to be copied with the free disk space.
type Space struct {
	NeededBytes int64 `json:"needed_bytes"` // for all replicas, at the records' size on the source's disks
	FreeBytes   int64 `json:"free_bytes"`   // on the live nodes together
}

// sizes returns the bytes of each partition's largest replica. They do not include remote storage.
func (s *source) sizes(ctx context.Context) (map[topicPartition]int64, error) {
	response, err := ask[*kmsg.DescribeLogDirsResponse](ctx, s, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		return nil, err
	}
	if response.ErrorCode != 0 || len(response.Dirs) == 0 { // older brokers refuse with an empty response
		return nil, fmt.Errorf("the source does not describe its log directories (error code %d)", response.ErrorCode)
	}
	sizes := map[topicPartition]int64{}
	for _, dir := range response.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				at := topicPartition{t.Topic, p.Partition}
				sizes[at] = max(sizes[at], p.Size)
			}
		}
	}
	return sizes, nil
}

// freeBytes returns the space available for new partitions on this node, or nil if a file system does not report it.
func (s *Service) freeBytes() *int64 {
	var free int64
	for _, disk := range s.node.Dirs.Disks() {
		if disk.FreeBytes < 0 {
			return nil
		}
		if !disk.Cordoned && disk.Error == "" {
			free += disk.FreeBytes
		}
	}
	return &free
}

// compareSpace compares the source's size with free, the free bytes by node. Its notes name the nodes that are too small for
// their partitions. If the comparison is not possible, the Space is nil and a note says why.
func (s *Service) compareSpace(ctx context.Context, src *source, free map[int32]*int64) (*Space, []TopicNote) {
	unknown := func(why any) (*Space, []TopicNote) {
		return nil, []TopicNote{{Text: fmt.Sprint("the source's size is not compared with the free space: ", why)}}
	}
	sizes, err := src.sizes(ctx)
	if err != nil {
		return unknown(err)
	}
	needed, leaders := map[int32]int64{}, s.survey(ctx, reportRequest{})
	for _, t := range topicsWhere(s.node.Image(), (*cluster.Topic).Following) {
		for i, p := range t.Partitions {
			copied, _ := leaders.of(t, i)
			for _, id := range p.Replicas {
				needed[id] += max(sizes[topicPartition{t.Name, int32(i)}]-copied.Bytes, 0)
			}
		}
	}
	var space Space
	var notes []TopicNote
	for _, id := range slices.Sorted(maps.Keys(free)) {
		if free[id] == nil {
			return unknown(fmt.Sprintf("node %d does not report its free space", id))
		}
		space.NeededBytes += needed[id]
		space.FreeBytes += *free[id]
		if needed[id] > *free[id] {
			text := fmt.Sprintf("NOT ENOUGH free space on node %d: its part of the source takes %s more, and %s are free; "+
				"add disks, or --exclude topics and delete their copies", id, bytesText(needed[id]), bytesText(*free[id]))
			notes = append(notes, TopicNote{Text: text})
		}
	}
	if settings := s.node.Settings(); settings.Topic(withKeep(settings, nil)).Compression == config.CompressionUncompressed {
		notes = append(notes, TopicNote{Text: "the brokers have compression.type=uncompressed, " +
			"so compressed batches take several times the space that they take on the source"})
	}
	return &space, notes
}

func bytesText(bytes int64) string {
	value, unit := float64(bytes)/1000, 0
	const units = "kMGTPE"
	for ; value >= 1000; unit++ {
		value /= 1000
	}
	return fmt.Sprintf("%.1f %cB", value, units[unit])
}
