package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// These limits cap the cost of one request and of one snapshot.
const (
	// PartitionsPerRequestMax is the most partitions that one CreateTopics or CreatePartitions may add.
	PartitionsPerRequestMax = 100_000
	// PartitionsMax is the most partitions that all topics together may have.
	PartitionsMax = 1_000_000
	// TopicNameBytesMax is the maximum length of a topic name.
	TopicNameBytesMax = 249
	// deletedTopicsMax is how many deleted topic IDs are remembered. It exceeds the number of topics that a broker can still
	// have to remove from disk when it is killed, and costs half a megabyte per snapshot.
	deletedTopicsMax = 1 << 15
)

// CheckTopicName validates the name of a new topic by Kafka's rules: 1 to 249 characters from a-z, A-Z, 0-9, dot, underscore
// and hyphen, and neither "." nor "..".
func CheckTopicName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("topic name is invalid: it is empty")
	case name == "." || name == "..":
		return fmt.Errorf("topic name is invalid: it must not be %q", name)
	case len(name) > TopicNameBytesMax:
		return fmt.Errorf("topic name is invalid: %d bytes are more than %d", len(name), TopicNameBytesMax)
	}
	if !LegalTopicName(name) {
		return fmt.Errorf("topic name %q is invalid: only ASCII letters and digits, '.', '_' and '-' are allowed", name)
	}
	return nil
}

// LegalTopicName reports whether CheckTopicName accepts a name. It does not allocate.
func LegalTopicName[T string | []byte](name T) bool {
	if len(name) == 0 || len(name) > TopicNameBytesMax || string(name) == "." || string(name) == ".." {
		return false
	}

	for i := range len(name) {
		switch c := name[i]; {
		case 'a' <= c && c <= 'z':
		case 'A' <= c && c <= 'Z':
		case '0' <= c && c <= '9':
		case c == '.' || c == '_' || c == '-':
		default:
			return false
		}
	}
	return true
}

// collisionKey returns the name with dots replaced by underscores. Names with the same key collide in metric systems. ok is
// false if the name has neither character and so cannot collide.
func collisionKey(name string) (key string, ok bool) {
	if !strings.ContainsAny(name, "._") {
		return "", false
	}
	return strings.ReplaceAll(name, ".", "_"), true
}

// equalPartitions compares the fields that appendPartitions writes. It ignores Pinned and the transition.
func equalPartitions(a, b *Partition) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.PartitionEpoch == b.PartitionEpoch &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR)
}

// appendPartitions run-length encodes equal partitions. On a small cluster, a topic is a single run.
func appendPartitions(dst []byte, partitions []Partition) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(partitions)))
	for from := 0; from < len(partitions); {
		p := &partitions[from]
		to := from + 1
		for to < len(partitions) && equalPartitions(p, &partitions[to]) {
			to++
		}

		dst = binary.AppendUvarint(dst, uint64(to-from))
		dst = binary.AppendVarint(dst, int64(p.Leader))
		dst = binary.AppendVarint(dst, int64(p.LeaderEpoch))
		dst = binary.AppendVarint(dst, int64(p.PartitionEpoch))
		dst = appendInts(dst, p.Replicas)
		dst = appendInts(dst, p.ISR)
		from = to
	}
	return dst
}

// partitions reads what appendPartitions wrote. A few bytes can encode any count, so the caller must limit it.
func (r *reader) partitions(countMax int) []Partition {
	n := r.Uvarint()
	if n == 0 || n > uint64(countMax) {
		r.Fail(fmt.Errorf("topic has %d partitions, expected 1 to %d", n, countMax))
		return nil
	}

	var list []Partition
	for uint64(len(list)) < n && r.Err() == nil {
		run := r.Uvarint()
		p := Partition{
			Leader:         r.Int32(),
			LeaderEpoch:    r.Int32(),
			PartitionEpoch: r.Int32(),
			Replicas:       r.ints(),
		}
		p.ISR = r.intsLike(p.Replicas)

		if len(p.Replicas) == 0 {
			r.Fail(fmt.Errorf("partition %d of %d has no replica", len(list), n))
			return nil
		}
		if run == 0 || run > n-uint64(len(list)) {
			r.Fail(fmt.Errorf("run of %d partitions at %d of %d", run, len(list), n))
			return nil
		}

		if list == nil {
			list = make([]Partition, 0, n)
		}
		for range run {
			list = append(list, p)
		}
	}
	return list
}

func appendTopic(dst []byte, t *Topic) []byte {
	dst = append(dst, t.ID[:]...)
	dst = fields.AppendText(dst, t.Name)
	dst = appendTime(dst, t.Created)
	dst = binary.AppendUvarint(dst, t.ConfigVersion)
	dst = appendMap(dst, t.Configs)
	return appendPartitions(dst, t.Partitions)
}

func (r *reader) topic(partitionsMax int) *Topic {
	return &Topic{
		ID:            model.TopicID(r.ID()),
		Name:          r.Text(),
		Created:       r.time(),
		ConfigVersion: r.Uvarint(),
		Configs:       r.strings(),
		Partitions:    r.partitions(partitionsMax),
	}
}
