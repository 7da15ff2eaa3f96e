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

// metadataRequest is a kmsg.Request that parses Metadata in place instead of using kmsg's decoder.
type metadataRequest struct {
	kmsg.MetadataRequest // version only
	asked                metadataAsked
}

// ReadFrom implements kmsg.Request. src must outlive the response.
func (m *metadataRequest) ReadFrom(src []byte) error {
	var ok bool
	m.asked, ok = parseMetadata(m.Version, src)
	if !ok {
		return errors.New("malformed Metadata request")
	}
	return nil
}

// metadataAsked is a Metadata request, parsed in place, so that a million names cost the garbage collector no more than one.
type metadataAsked struct {
	version    int16
	topics     []byte // The request's bytes from the first topic on.
	count      int
	rights     acl.Rights // A single snapshot, since the response is sized before it is written.
	all        bool       // Whether all topics are requested.
	byID       bool       // Whether any topic is requested by ID; as in Kafka, names are then ignored.
	mayCreate  bool
	offsets    bool                           // node.OffsetsTopic is named
	operations struct{ cluster, topics bool } // Which authorized operations are requested.
}

// askedTopic is one requested topic. Its slices point into the request.
type askedTopic struct {
	key     []byte // Its ID if it has one, otherwise its name.
	behind  int    // The number of request bytes after key.
	name    []byte
	id      model.TopicID
	invalid bool // Whether it is requested in a way that the version does not support.
}

// parseMetadata parses a request. It returns false if the request is malformed.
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

// each yields every distinct topic to answer, and every invalid entry. A yielded value is valid until the next one.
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

// find returns the requested topic, or nil.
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

// hides reports whether the client may not describe a topic, and returns its name for the audit log. found is nil if the topic
// does not exist.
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

// seenKeys is a hash set of subslices of one slice. It stores positions instead of pointers, so the garbage collector need not
// scan it.
type seenKeys struct {
	in    []byte
	seed  maphash.Seed
	slots []uint64 // Each holds a key's position and length, or 0 if free. At least half are free.
}

// newSeenKeys returns a set for count subslices of in. With at most one there can be no duplicates, so it allocates nothing.
func newSeenKeys(in []byte, count int) seenKeys {
	s := seenKeys{in: in}
	if count > 1 {
		s.seed, s.slots = maphash.MakeSeed(), make([]uint64, 1<<bits.Len(uint(2*count-1)))
	}
	return s
}

// again adds the key in[at:at+length], and reports whether an equal one was added before.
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
