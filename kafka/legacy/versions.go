package legacy

import "github.com/twmb/franz-go/pkg/kmsg"

// The versions to which old requests are rewritten.
const (
	ProduceVersion = 3
	FetchVersion   = 4
)

// Oldest returns the oldest version of an API that old clients may use. current is the oldest one of Kafka 4. Version 0 of
// OffsetCommit and OffsetFetch is left out, since it names offsets in ZooKeeper.
func Oldest(key, current int16) int16 {
	switch kmsg.Key(key) {
	case kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.OffsetForLeaderEpoch,
		kmsg.DescribeConfigs, kmsg.AlterReplicaLogDirs, kmsg.DescribeLogDirs:
		return 0
	case kmsg.OffsetCommit:
		return 1
	}
	return current
}

// Offsets returns the answer of ListOffsets v0, which lists up to most offsets in descending order. Kafka lists the starts of its
// segments, of which clients use the first. Here that is the exact offset, and the log start follows.
func Offsets(found, logStart int64, most int32) []int64 {
	list := []int64{found}
	if logStart < found {
		list = append(list, logStart)
	}
	return list[:min(len(list), int(max(most, 0)))]
}
