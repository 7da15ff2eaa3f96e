package kafka

import (
	"context"
	"strings"
	"time"

	"millrace/engine"
	"millrace/node"
)

// Bounds of the time that a request may ask the broker to take over it.
const (
	timeoutMin = time.Second
	timeoutMax = 5 * time.Minute
)

// deadline bounds a proposal by what the client asked for. A time that is too short to do anything in is
// lengthened, since the change would be made all the same and only the answer lost.
func (r *request) deadline(milliseconds int32) (context.Context, context.CancelFunc) {
	d := min(max(time.Duration(milliseconds)*time.Millisecond, timeoutMin), timeoutMax)
	return context.WithTimeout(r.ctx, d)
}

// textBytesMax bounds texts that go out: older versions have no room for more than 32,767 bytes, and requests of many
// faults would be answered with more than they are.
const textBytesMax = 8 << 10

// textOrNull is how a text that may be missing goes out.
func textOrNull(text string) *string {
	if text == "" {
		return nil
	}
	if len(text) > textBytesMax {
		text = strings.ToValidUTF8(text[:textBytesMax], "") + "..."
	}
	return &text
}

// repeated tells of keys that come a second time. The zero value knows none.
type repeated[K comparable] struct{ seen map[K]struct{} }

func (r *repeated[K]) again(key K) bool {
	if r.seen == nil {
		r.seen = make(map[K]struct{})
	}
	if _, ok := r.seen[key]; ok {
		return true
	}
	r.seen[key] = struct{}{}
	return false
}

// locate returns a partition that this broker leads with its state, or the code that says why it cannot be used.
// knownEpoch is the client's leader epoch, -1 for none.
func (r *request) locate(topic string, index, knownEpoch int32) (p node.Partition, state engine.State, code int16) {
	p, err := r.lookup.Partition(node.TopicRef{Name: []byte(topic)}, index)
	if err == nil {
		state, err = p.State(knownEpoch)
	}
	return p, state, codeOf(err)
}
