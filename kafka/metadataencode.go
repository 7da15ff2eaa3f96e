package kafka

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
)

// metadataResponse is encoded straight from the image, without a struct for each topic and partition.
type metadataResponse struct {
	kmsg.MetadataResponse // version and controller only
	node                  *node.Node
	asked                 *metadataAsked
	image                 *cluster.Image
	brokers               []node.Endpoint
	topics                int
	creates               bool
	created               map[string]int16
	errors                responseErrors
	encoded               []byte // Set by AppendTo.
}

// SetThrottle implements kmsg.SetThrottleResponse. It must follow AppendTo.
func (m *metadataResponse) SetThrottle(milliseconds int32) {
	if m.Version >= 3 {
		binary.BigEndian.PutUint32(m.encoded, uint32(milliseconds))
	}
}

// AppendTo implements kmsg.Response.
func (m *metadataResponse) AppendTo(dst []byte) []byte {
	asked, image := m.asked, m.image
	w := metadataWriter{
		node: m.node, b: dst, version: m.Version, flexible: m.IsFlexible(),
		ofTopics: asked.operations.topics, rights: asked.rights, errors: m.errors,
	}
	w.int32From(3, 0) // see SetThrottle
	w.brokers(m.brokers)
	if w.version >= 2 {
		w.textOrNull(image.ClusterID)
	}
	w.int32From(1, m.ControllerID)
	w.b = wire.AppendArrayLength(w.b, m.topics, w.flexible)
	if asked.all {
		for t := range image.Topics {
			if asked.sees(t.Name) {
				w.topic(image, t)
			}
		}
	} else {
		for t := range asked.each {
			found := t.find(image)
			if _, hidden := asked.hides(t, found); hidden {
				w.failedTopic(t, errcode.TopicAuthorizationFailed)
			} else if found != nil {
				w.topic(image, found)
			} else {
				w.failedTopic(t, t.codeOf(asked.rights, m.creates, m.created))
			}
		}
	}
	if w.version >= 8 && w.version <= 10 {
		operations := int32(notAsked)
		if asked.operations.cluster {
			operations = call.Operations(asked.rights, acl.Cluster, acl.ClusterName)
		}
		w.b = wire.AppendInt32(w.b, operations)
	}
	if w.version >= 13 {
		w.b = wire.AppendInt16(w.b, errcode.None)
	}
	w.b = wire.AppendNoTags(w.b, w.flexible)
	m.encoded = w.b[len(dst):]
	return w.b
}

// metadataWriter appends the parts of a Metadata response in one version.
type metadataWriter struct {
	node     *node.Node
	b        []byte
	version  int16
	flexible bool
	rights   acl.Rights
	errors   responseErrors
	ofTopics bool // authorized operations of topics were asked for
}

// Upper estimates of the parts of a response, without names and partitions, for sizing its buffer.
const (
	metadataOnWire = 4096 // The brokers and the top-level fields.
	topicOnWire    = 48
)

func (w *metadataWriter) int32From(version int16, v int32) {
	if w.version >= version {
		w.b = wire.AppendInt32(w.b, v)
	}
}

func (w *metadataWriter) textOrNull(text string) {
	if t := call.TextOrNull(text); t != nil {
		w.b = wire.AppendString(w.b, *t, w.flexible)
	} else {
		w.b = wire.AppendNullString(w.b, w.flexible)
	}
}

func (w *metadataWriter) brokers(endpoints []node.Endpoint) {
	w.b = wire.AppendArrayLength(w.b, len(endpoints), w.flexible)
	for _, e := range endpoints {
		w.b = wire.AppendInt32(w.b, e.Node)
		w.b = wire.AppendString(w.b, e.Host, w.flexible)
		w.b = wire.AppendInt32(w.b, e.Port)
		if w.version >= 1 {
			w.textOrNull(e.Rack)
		}
		w.b = wire.AppendNoTags(w.b, w.flexible)
	}
}

func (w *metadataWriter) topic(image *cluster.Image, t *cluster.Topic) {
	w.b = wire.AppendInt16(w.b, errcode.None)
	w.b = wire.AppendString(w.b, t.Name, w.flexible)
	if w.version >= 10 {
		w.b = append(w.b, t.ID[:]...)
	}
	w.internal(w.node.ListedAsInternal(t))
	w.b = wire.AppendArrayLength(w.b, len(t.Partitions), w.flexible)
	for i := range t.Partitions {
		w.partition(image, model.ShardID{Topic: t.ID, Partition: int32(i)}, &t.Partitions[i])
	}
	w.endTopic(t.Name, w.ofTopics)
}

// failedTopic writes a topic that cannot be described. Its name is null only if it was requested by ID, since those versions
// allow null. Otherwise a missing name is sent as an empty string.
func (w *metadataWriter) failedTopic(t *askedTopic, code int16) {
	w.errors.addFor(code, t.name, t.id)
	w.b = wire.AppendInt16(w.b, code)
	if t.id.IsZero() || t.invalid {
		w.b = wire.AppendString(w.b, t.name, w.flexible)
	} else {
		w.b = wire.AppendNullString(w.b, w.flexible)
	}
	if w.version >= 10 {
		id := t.id
		if t.invalid {
			clear(id[:])
		}
		w.b = append(w.b, id[:]...)
	}
	w.internal(false)
	w.b = wire.AppendArrayLength(w.b, 0, w.flexible)
	if w.ofTopics && code != errcode.TopicAuthorizationFailed {
		w.endTopic(string(t.name), true)
	} else {
		w.endTopic("", false)
	}
}

func (w *metadataWriter) internal(is bool) {
	switch {
	case w.version < 1:
	case is:
		w.b = append(w.b, 1)
	default:
		w.b = append(w.b, 0)
	}
}

func (w *metadataWriter) endTopic(name string, withOperations bool) {
	operations := int32(notAsked)
	if withOperations {
		operations = call.Operations(w.rights, acl.Topic, name)
	}
	w.int32From(8, operations)
	w.b = wire.AppendNoTags(w.b, w.flexible)
}

func (w *metadataWriter) partition(image *cluster.Image, id model.ShardID, p *cluster.Partition) {
	leader, epoch := w.node.Referral(id, p)
	code := errcode.None
	if leader < 0 {
		code = errcode.LeaderNotAvailable
	}
	w.errors.addFor(code, nil, id.Topic)
	w.b = wire.AppendInt16(w.b, code)
	w.b = wire.AppendInt32(w.b, id.Partition)
	w.b = wire.AppendInt32(w.b, leader)
	w.int32From(7, epoch)
	w.nodes(p.Replicas)
	w.nodes(p.ISR)
	if w.version >= 5 {
		w.nodes(node.OfflineReplicas(image, p))
	}
	w.b = wire.AppendNoTags(w.b, w.flexible)
}

func (w *metadataWriter) nodes(ids []int32) {
	w.b = wire.AppendArrayLength(w.b, len(ids), w.flexible)
	for _, id := range ids {
		w.b = wire.AppendInt32(w.b, id)
	}
}
