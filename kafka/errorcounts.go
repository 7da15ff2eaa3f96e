package kafka

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/perf"
)

// errorCodeEnd lies above every error code of the protocol.
const errorCodeEnd = 160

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
	first  *int16 // Receives the first error, by which the request counts for its client. It may be nil.
}

func (r responseErrors) add(code int16) {
	r.counts.add(code)
	if code != errcode.None && r.first != nil && *r.first == errcode.None {
		*r.first = code
	}
}

// errorCounts returns the counts for the response to a request.
func (s *Server) errorCounts(e *exchange) responseErrors {
	return responseErrors{&s.metrics.Requests[e.api.key].Errors, &e.code}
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

func (fields errorFields) count(v reflect.Value, counts responseErrors) {
	switch v.Kind() {
	case reflect.Int16:
		counts.add(int16(v.Int()))
	case reflect.Pointer:
		fields.count(v.Elem(), counts)
	case reflect.Slice:
		for i := range v.Len() {
			perf.GiveWayAt(i)
			fields.count(v.Index(i), counts)
		}
	case reflect.Struct:
		for _, f := range fields {
			f.within.count(v.Field(f.index), counts)
		}
	}
}
