package call

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// textBytesMax bounds texts that go out: older versions have no room for more than 32,767 bytes, and requests of many
// faults would be answered with more than they are.
const textBytesMax = 8 << 10

// TextOrNull is how a text that may be missing goes out.
func TextOrNull(text string) *string {
	if text == "" {
		return nil
	}
	if len(text) > textBytesMax {
		text = strings.ToValidUTF8(text[:textBytesMax], "") + "..."
	}
	return &text
}

// Seen is the set of keys that a request has named. The zero value knows none.
type Seen[K comparable] struct{ seen map[K]struct{} }

// Again adds a key and tells whether it was there.
func (r *Seen[K]) Again(key K) bool {
	if r.seen == nil {
		r.seen = make(map[K]struct{})
	}
	if _, ok := r.seen[key]; ok {
		return true
	}
	r.seen[key] = struct{}{}
	return false
}

// PartitionName is a partition as requests name it.
type PartitionName struct {
	Topic     string
	Partition int32
}

// Tagged returns a tagged field that kmsg does not know, if it is there.
func Tagged(tags *kmsg.Tags, tag uint32) (field []byte, found bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == tag {
			field, found = value, true
		}
	})
	return field, found
}
