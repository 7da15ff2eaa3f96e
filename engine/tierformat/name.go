package tierformat

import (
	"fmt"
	"strings"

	"millrace/engine/model"
)

// ID identifies an object of a partition. Random distinguishes upload attempts, so that no object is ever overwritten.
type ID struct {
	Sequence    int64
	LeaderEpoch int32 // of the uploader
	Base        int64 // first offset
	Random      uint64
}

// Ref holds what is needed to read an object's footer with one request.
type Ref struct {
	ID
	Size, FooterSize int64 // bytes
}

const nameFormat = "%020d-%010d-%020d-%016x"

// TopicPrefix returns the common prefix of the names of a topic's objects.
func TopicPrefix(topic model.TopicID) string { return "topics/" + topic.String() + "/" }

// Prefix returns the common prefix of the names of a partition's objects.
func Prefix(shard model.ShardID) string {
	return fmt.Sprintf("%s%d/", TopicPrefix(shard.Topic), shard.Partition)
}

// Name returns the object's name in the store. Names sort by sequence.
func (id ID) Name(shard model.ShardID) string {
	return Prefix(shard) + fmt.Sprintf(nameFormat, id.Sequence, id.LeaderEpoch, id.Base, id.Random)
}

// ParseName reverses Name. ok is false for any other name.
func ParseName(shard model.ShardID, name string) (id ID, ok bool) {
	_, err := fmt.Sscanf(strings.TrimPrefix(name, Prefix(shard)), nameFormat, &id.Sequence, &id.LeaderEpoch, &id.Base, &id.Random)
	return id, err == nil && id.Name(shard) == name
}
