package kafka

import (
	"bytes"
	"errors"
	"hash/maphash"
	"math/bits"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf"
)

// metadataRequest takes the place of kmsg's decoder.
type metadataRequest struct {
	kmsg.MetadataRequest // version only
	asked                metadataAsked
}

// ReadFrom implements kmsg.Request. src must outlive the response.
func (m *metadataRequest) ReadFrom(src []byte) error {
	var ok bool
	m.asked, ok = parseMetadata(m.Version, src)
	if !ok {
		return errors.New("not a whole Metadata request")
	}
	return nil
}

// metadataAsked is a Metadata request, read in place: one of a million names is no more work for the collector than
// one of a single name.
type metadataAsked struct {
	version    int16
	topics     []byte // the elements of the array, and what follows
	count      int
	rights     acl.Rights // one snapshot, since the response is counted before it is written
	all        bool       // every topic
	byID       bool       // one is asked for by its id: those with a name alone are passed over, as in Kafka
	mayCreate  bool
	offsets    bool                           // node.OffsetsTopic is named
	operations struct{ cluster, topics bool } // that the client asks for
}

// askedTopic is one element. Its bytes lie in the request.
type askedTopic struct {
	key     []byte // what it is asked for by: its id where it has one, its name otherwise
	behind  int    // bytes of the request behind key
	name    []byte
	id      model.TopicID
	invalid bool // it is asked for in a way that the version does not know
}

// parseMetadata reads a request; false says that it is malformed.
func parseMetadata(version int16, body []byte) (metadataAsked, bool) {
	r := wire.NewReader(body, version >= 9)
	r.LiftTagLimit()
	a := metadataAsked{version: version, mayCreate: true}
	n, listed := r.NullableArray(1)
	a.all = !listed || version == 0 && n == 0
	a.count, a.topics = n, r.Rest()
	for i := range a.count {
		perf.GiveWayAt(i)
		t := readAskedTopic(&r, version)
		a.offsets = a.offsets || string(t.name) == node.OffsetsTopic
		a.byID = a.byID || version >= 12 && !t.id.IsZero()
	}
	if version >= 4 {
		a.mayCreate = r.Int8() != 0
	}
	if version >= 8 && version <= 10 {
		a.operations.cluster = r.Int8() != 0
	}
	if version >= 8 {
		a.operations.topics = r.Int8() != 0
	}
	r.SkipTags()
	return a, !r.Bad()
}

func readAskedTopic(r *wire.Reader, version int16) (t askedTopic) {
	if version >= 10 {
		t.key = r.Take(len(t.id))
		t.behind = len(r.Rest())
		copy(t.id[:], t.key)
	}
	name, named := r.NullableString()
	t.name, t.invalid = name, version < 12 && !t.id.IsZero() || !named && t.id.IsZero()
	if t.id.IsZero() {
		t.key, t.behind = t.name, len(r.Rest())
	}
	r.SkipTags()
	return t
}

// each yields the topics that are to be answered, each once, and every one that is asked for in an invalid way. What
// it yields is valid until the next.
func (a *metadataAsked) each(yield func(t *askedTopic) bool) {
	r := wire.NewReader(a.topics, a.version >= 9)
	r.LiftTagLimit()
	seen := newSeenKeys(a.topics, a.count)
	var t askedTopic
	for i := range a.count {
		perf.GiveWayAt(i)
		t = readAskedTopic(&r, a.version)
		switch {
		case t.invalid:
		case a.byID && t.id.IsZero(), seen.again(len(a.topics)-t.behind-len(t.key), len(t.key)):
			continue
		}
		if !yield(&t) {
			return
		}
	}
}

// find returns the topic that is to be described, nil if there is none.
func (t *askedTopic) find(image *cluster.Image) *cluster.Topic {
	if t.invalid {
		return nil
	}
	if !t.id.IsZero() {
		return image.TopicByID(t.id)
	}
	return image.TopicByName(t.name)
}

func (a *metadataAsked) sees(topic string) bool {
	return a.rights.Allows(acl.Describe, acl.Topic, topic)
}

// hides reports whether the client may not describe a topic, which is nil if it does not exist, and returns its name if so.
func (a *metadataAsked) hides(t *askedTopic, found *cluster.Topic) (name string, hidden bool) {
	switch {
	case a.rights.Unrestricted() || t.invalid || found == nil && !t.id.IsZero():
		return "", false
	case found != nil:
		name = found.Name
	default:
		name = string(t.name)
	}
	return name, !a.sees(name)
}

// missing returns the legal names that are asked for, do not exist and may be created, at most limit.
func (a *metadataAsked) missing(r *call.Request, image *cluster.Image, limit int) []string {
	var missing []string
	for t := range a.each {
		if t.id.IsZero() && creatable(t.name) && t.find(image) == nil && a.sees(string(t.name)) &&
			r.Session.Authorize(acl.Create, acl.Topic, string(t.name)) {
			missing = append(missing, string(t.name))
		}
		if len(missing) == limit {
			break
		}
	}
	return missing
}

func creatable(name []byte) bool {
	return cluster.LegalTopicName(name) && string(name) != node.ReservedTopic
}

// seenKeys is a set of parts of one slice. It holds places and no pointers, so that the collector passes it over.
type seenKeys struct {
	in    []byte
	seed  maphash.Seed
	slots []uint64 // place and length of a key, 0: free. At least half are free.
}

// newSeenKeys returns a set for so many parts of in. Where there is one at most, none comes again.
func newSeenKeys(in []byte, count int) seenKeys {
	s := seenKeys{in: in}
	if count > 1 {
		s.seed, s.slots = maphash.MakeSeed(), make([]uint64, 1<<bits.Len(uint(2*count-1)))
	}
	return s
}

// again notes the part of so many bytes at a place, and tells whether an equal one was noted before.
func (s *seenKeys) again(at, length int) bool {
	if s.slots == nil {
		return false
	}
	key, mask := s.in[at:at+length], uint64(len(s.slots)-1)
	for i := maphash.Bytes(s.seed, key) & mask; ; i = (i + 1) & mask {
		slot := s.slots[i]
		if slot == 0 {
			s.slots[i] = uint64(at)<<32 | uint64(length) + 1
			return false
		}
		at, end := slot>>32, slot>>32+slot&(1<<32-1)-1
		if bytes.Equal(s.in[at:end], key) {
			return true
		}
	}
}
