package ondisk

import (
	"fmt"
	"strconv"
	"strings"

	"millrace/engine/model"
)

// Names in a data directory.
const (
	LockName      = "LOCK"
	ShardFileName = "shard.json"
	EvidenceName  = "evidence.json"
	ScrubName     = "scrub.json"
	MovedName     = "moved.json"
	SegmentSuffix = ".msg"
	// UnfinishedSuffix marks the output of a running compaction. The next start deletes such files.
	UnfinishedSuffix = ".new"
)

// SegmentName returns the file name of a segment's first generation.
func SegmentName(number uint64) string { return SegmentFileName(number, 1) }

// SegmentFileName returns the file name of the given generation of a segment.
func SegmentFileName(number uint64, generation uint32) string {
	if generation == 1 {
		return fmt.Sprintf("%020d%s", number, SegmentSuffix)
	}
	return fmt.Sprintf("%020d-%d%s", number, generation, SegmentSuffix)
}

// ParseSegmentName reads number and generation from the name of a segment's file.
func ParseSegmentName(name string) (number uint64, generation uint32, ok bool) {
	digits, ok := strings.CutSuffix(name, SegmentSuffix)
	if !ok {
		return 0, 0, false
	}

	digits, generationDigits, hasGeneration := strings.Cut(digits, "-")
	if len(digits) != 20 {
		return 0, 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return 0, 0, false
	}
	if !hasGeneration {
		return number, 1, true
	}

	g, err := strconv.ParseUint(generationDigits, 10, 32)
	generation = uint32(g)
	return number, generation, err == nil && generation > 1 && SegmentFileName(number, generation) == name
}

// ParseShardName parses a shard id from the name of its directory.
func ParseShardName(name string) (id model.ShardID, ok bool) {
	topic, partition, ok := strings.Cut(name, "-")
	if !ok || len(topic) != 2*len(id.Topic) {
		return id, false
	}

	for i := range id.Topic {
		v, err := strconv.ParseUint(topic[2*i:2*i+2], 16, 8)
		if err != nil {
			return id, false
		}
		id.Topic[i] = byte(v)
	}

	p, err := strconv.ParseInt(partition, 10, 32)
	if err != nil || p < 0 {
		return id, false
	}
	id.Partition = int32(p)
	return id, id.String() == name
}
