package kafka

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf"
)

const (
	// errorCodeEnd lies above every error code of the protocol.
	errorCodeEnd = 160
	// refusedNameBytesMax is the length at which the name of a refused topic is truncated. No legal name is that long.
	refusedNameBytesMax = 256
)

// ErrorCounts counts the error codes in the responses of one API. As in Kafka, a response counts once for each topic, partition or
// other item that has the error.
type ErrorCounts struct {
	counts [errorCodeEnd + 1]atomic.Int64 // The codes begin at -1.
}

// All yields the codes that have been sent, with their counts.
func (c *ErrorCounts) All(yield func(code int16, count int64) bool) {
	for i := range c.counts {
		if n := c.counts[i].Load(); n > 0 && !yield(int16(i-1), n) {
			return
		}
	}
}

// add counts a code, unless it means success.
func (c *ErrorCounts) add(code int16) {
	if code == errcode.None {
		return
	}
	if code < errcode.UnknownServerError || code >= errorCodeEnd {
		code = errcode.UnknownServerError
	}
	c.counts[code+1].Add(1)
}

// responseErrors counts the errors of one response.
type responseErrors struct {
	counts *ErrorCounts
	e      *exchange // Receives the first error, by which the request counts for its client. It may be nil.
	image  *cluster.Image
}

// add counts a code, and reports whether it is the response's first error.
func (r responseErrors) add(code int16) (first bool) {
	r.counts.add(code)
	if code == errcode.None || r.e == nil || r.e.code != errcode.None {
		return false
	}
	r.e.code = code
	return true
}

// addFor counts the code of a topic or of one of its partitions. The request gives the topic's name or its ID.
func (r responseErrors) addFor(code int16, name []byte, id model.TopicID) {
	if r.add(code) {
		r.nameTopic(name, id)
	}
}

// nameTopic records the topic of the first error. It allocates only if that topic does not exist.
func (r responseErrors) nameTopic(name []byte, id model.TopicID) {
	topic := r.image.TopicByID(id)
	if len(name) > 0 {
		topic = r.image.TopicByName(name)
	}
	if topic != nil {
		r.e.codeTopic = topic.Name
	} else {
		r.e.codeTopic = string(name[:min(len(name), refusedNameBytesMax)])
	}
}

// addProduced counts the codes of a Produce request's partitions.
func (r responseErrors) addProduced(p *produceRequest) {
	slots := p.slots
	for i := range p.topics {
		t := &p.topics[i]
		for j := range slots[:t.slots] {
			if s := &slots[j]; !s.routine {
				r.addFor(s.code, p.names[t.nameFrom:t.nameTo], t.id)
			}
		}
		slots = slots[t.slots:]
	}
}

// countRefusal counts a request that has failed for its client.
func (c *conn) countRefusal(e *exchange) {
	request := node.RefusedRequest{Topic: e.codeTopic}
	if g := c.login; g != nil && g.state == loginFailed {
		request.Host = g.from.Host
		if g.conversation != nil && !g.checking {
			request.User = g.conversation.User()
		}
	}
	c.client.Refused(node.Refusal{API: e.api.key, Code: e.code}, request)
}

// errorCounts returns the counts for the response to a request.
func (s *Server) errorCounts(e *exchange) responseErrors {
	return responseErrors{&s.metrics.Requests[e.api.key].Errors, e, s.node.Image()}
}

// countErrors counts the error codes of a response that a worker encodes.
func (s *Server) countErrors(e *exchange, response kmsg.Response) {
	if m, ok := response.(*metadataResponse); ok { // It finds its errors while it is encoded.
		m.errors = s.errorCounts(e)
		return
	}
	v := reflect.ValueOf(response)
	s.metrics.errorFields.of(v.Type()).count(v, s.errorCounts(e))
}

// countRefusedAppend counts a batch that a shard did not store. A producer that has only come to the wrong broker is no fault of
// the topic.
func countRefusedAppend(shard *engine.Shard, code int16) {
	if code != errcode.NotLeaderOrFollower {
		shard.Throughput().RefusedAppends.Add(1)
	}
}

// countFailedRead counts a partition's error in a fetch, if it is the broker's fault. shard may be nil.
func countFailedRead(shard *engine.Shard, code int16) {
	if shard != nil && (code == errcode.CorruptMessage || code == errcode.KafkaStorageError || code == errcode.UnknownServerError) {
		shard.Throughput().FailedReads.Add(1)
	}
}

// errorFields lists the fields of a struct that are error codes or lead to some. The zero value has none.
type errorFields []errorField

type errorField struct {
	index  int
	within errorFields // Empty if the field is the code itself.
}

// errorFieldCache holds the errorFields of each type of response.
type errorFieldCache struct{ byType sync.Map }

func (c *errorFieldCache) of(t reflect.Type) errorFields {
	fields, ok := c.byType.Load(t)
	if !ok {
		fields, _ = c.byType.LoadOrStore(t, findErrorFields(t))
	}
	return fields.(errorFields)
}

// findErrorFields looks through pointers and slices. No response contains its own type.
func findErrorFields(t reflect.Type) (fields errorFields) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case f.Name == "ErrorCode":
			fields = append(fields, errorField{index: i})
		case f.IsExported():
			if within := findErrorFields(f.Type); within != nil {
				fields = append(fields, errorField{i, within})
			}
		}
	}
	return fields
}

// count counts the codes in a part of a response, and reports whether the first error is among them and still lacks its topic.
func (fields errorFields) count(v reflect.Value, counts responseErrors) (unnamed bool) {
	switch v.Kind() {
	case reflect.Int16:
		return counts.add(int16(v.Int()))
	case reflect.Pointer:
		return fields.count(v.Elem(), counts)
	case reflect.Slice:
		for i := range v.Len() {
			perf.GiveWayAt(i)
			unnamed = fields.count(v.Index(i), counts) || unnamed
		}
	case reflect.Struct:
		for _, f := range fields {
			unnamed = f.within.count(v.Field(f.index), counts) || unnamed
		}
		if unnamed {
			counts.nameTopic(topicIn(v))
			return counts.e.codeTopic == ""
		}
	}
	return unnamed
}

// topicIn returns the name and the ID of the topic that a struct of a response describes, as far as it has them.
func topicIn(v reflect.Value) (name []byte, id model.TopicID) {
	if field := reflect.Indirect(v.FieldByName("Topic")); field.Kind() == reflect.String {
		name = []byte(field.String())
	}
	if field := v.FieldByName("TopicID"); field.IsValid() {
		id, _ = field.Interface().([16]byte)
	}
	return name, id
}
