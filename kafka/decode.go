package kafka

import (
	"bytes"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/perf"
)

// decode fills the request's body from the frame. Strings and bytes of a very large frame are moved rather than copied.
func (j *job) decode() error {
	e := j.e
	j.request.Body = e.api.newBody(e.version)
	if e.api.inPlace != nil || len(e.Frame) <= perf.PooledBytesMax {
		return j.request.Body.ReadFrom(e.body)
	}
	j.detached = true
	defer e.keepLast(0)
	return decodeMoving(j.request.Body, e.body, e.Discard)
}

// Own implements call.Transport.
func (j *job) Own(field []byte) []byte {
	if j.detached {
		return field
	}
	return bytes.Clone(field)
}

// decodeMoving decodes src so that nothing in body points into it, and drops unknown tagged fields. As it goes, it calls
// discard with the number of leading bytes of src that it no longer needs.
func decodeMoving(body kmsg.Request, src []byte, discard func(n int)) error {
	if err := body.(kmsg.UnsafeReadFrom).UnsafeReadFrom(src); err != nil {
		return err
	}
	m := mover{discard: discard}
	m.move(reflect.ValueOf(body))
	return nil
}

// mover replaces strings and bytes that point into a frame with copies. kmsg declares fields in wire order, so once n
// bytes are copied, no remaining field starts in the first n bytes of the frame.
type mover struct {
	discard func(n int)
	moved   int
}

func (m *mover) move(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		m.move(v.Elem())
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[kmsg.Tags]() {
			v.SetZero()
			return
		}
		for i := range v.NumField() {
			m.move(v.Field(i))
		}
	case reflect.String:
		var dst strings.Builder
		dst.Grow(v.Len())
		m.inSteps(v.Len(), func(from, to int) { dst.WriteString(v.String()[from:to]) })
		v.SetString(dst.String())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 && !v.IsNil() {
			dst := perf.Uninitialized(v.Len())
			m.inSteps(len(dst), func(from, to int) { copy(dst[from:], v.Bytes()[from:to]) })
			v.SetBytes(dst)
			return
		}
		for i := range v.Len() {
			perf.GiveWayAt(i)
			m.move(v.Index(i))
		}
	}
}

// inSteps copies a field of n bytes piece by piece, since one field may be most of the frame.
func (m *mover) inSteps(n int, copyPart func(from, to int)) {
	for from := 0; from < n; from += perf.DiscardStepBytes {
		to := min(from+perf.DiscardStepBytes, n)
		copyPart(from, to)
		m.moved += to - from
		m.discard(m.moved)
	}
}
