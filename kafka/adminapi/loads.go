package adminapi

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/call"
)

// LoadTag is a private tagged field of DescribeLogDirs. In the request it is empty and asks for what a plan of moves needs. In
// the response it holds the big-endian integers of a DirectoryLoad in each directory, and of a ReplicaLoad in each partition.
const LoadTag = 0x4D4C

// FileSystemTag accompanies LoadTag in a directory. It holds a hash of engine.Store.FileSystem.
const FileSystemTag = 0x4D46

// UnwritableTag accompanies LoadTag in a directory that takes no writes now. It holds the reason. A request that has this tag,
// empty, has each disk tried with a write; see datadir.Set.Unwritable.
const UnwritableTag = 0x4D57

// EvictableTag is a private tagged field of DescribeLogDirs. In the request it is empty and asks for tier.Service.Evictable. In the
// response it holds those bytes as an INT64 in each partition that has any.
const EvictableTag = 0x4D45

// Unwritable returns why a directory takes no writes, or "".
func Unwritable(tags *kmsg.Tags) string {
	field, _ := call.Tagged(tags, UnwritableTag)
	return string(field)
}

// EvictableBytes returns what a filling disk could evict of a replica now.
func EvictableBytes(tags *kmsg.Tags) (bytes int64) {
	field, _ := call.Tagged(tags, EvictableTag)
	_, _ = binary.Decode(field, binary.BigEndian, &bytes) // Without the field there are none.
	return bytes
}

// FileSystem returns a name that is equal for directories that share their space, even on different brokers, or "" if unknown.
func FileSystem(tags *kmsg.Tags) string {
	field, _ := call.Tagged(tags, FileSystemTag)
	return string(field)
}

// DirectoryLoad completes the sizes that Kafka reports for a directory.
type DirectoryLoad struct {
	Device           uint64 // Directories of one broker that have the same device share their space.
	SpareBytes       int64  // what can be written before the broker refuses appends
	ReclaimableBytes int64  // deleted files that will soon be removed
}

// ReplicaLoad holds the running totals of engine.Shard.Traffic.
type ReplicaLoad struct{ WrittenBytes, FetchedBytes int64 }

func setDirectoryLoad(tags *kmsg.Tags, store *engine.Store, unwritable error) {
	if spare, err := store.Spare(); err == nil {
		setLoad(tags, DirectoryLoad{store.Device(), spare, store.Reclaimable()})
	}
	if unwritable != nil {
		tags.Set(UnwritableTag, []byte(unwritable.Error()))
	}
	if name := store.FileSystem(); name != "" {
		hash := sha256.Sum256([]byte(name))
		tags.Set(FileSystemTag, hash[:])
	}
}

func setReplicaLoad(tags *kmsg.Tags, sh *engine.Shard) {
	written, fetched := sh.Traffic()
	setLoad(tags, ReplicaLoad{written, fetched})
}

func setLoad[L DirectoryLoad | ReplicaLoad](tags *kmsg.Tags, load L) {
	field, _ := binary.Append(nil, binary.BigEndian, load) // fails only for types without a fixed size
	tags.Set(LoadTag, field)
}

// Load returns the figures under LoadTag, and whether the broker has sent them.
func Load[L DirectoryLoad | ReplicaLoad](tags *kmsg.Tags) (load L, ok bool) {
	field, _ := call.Tagged(tags, LoadTag)
	_, err := binary.Decode(field, binary.BigEndian, &load)
	return load, err == nil
}
