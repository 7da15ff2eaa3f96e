package call

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// textBytesMax limits the strings in responses. Older protocol versions cannot encode more than 32,767 bytes, and a request
// with many errors could otherwise get a response far larger than itself.
const textBytesMax = 8 << 10

// TextOrNull converts text to a nullable string for a response: nil if it is empty, and truncated if it is too long.
func TextOrNull(text string) *string {
	if text == "" {
		return nil
	}
	if len(text) > textBytesMax {
		text = strings.ToValidUTF8(text[:textBytesMax], "") + "..."
	}
	return &text
}

// Seen is a set for detecting repeated keys in a request. The zero value is empty.
type Seen[K comparable] struct{ seen map[K]struct{} }

// Again adds a key and reports whether it was already present.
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
