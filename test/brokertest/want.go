package brokertest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// WantRefused sends records to partition 0 and requires one of the error codes, base offset -1, an unchanged log end and a
// connection that stays usable.
func WantRefused(t *testing.T, c *Conn, topic Topic, what string, records []byte, codes ...int16) {
	t.Helper()
	end := c.LogEnd(topic, 0)
	rp := c.Produce(topic, 0, records)
	WantOneOf(t, what, rp.ErrorCode, codes...)
	Want(t, what+": base offset", rp.BaseOffset, -1)
	Want(t, what+": log end", c.LogEnd(topic, 0), end)
}

// WantRoundTrip produces a batch and requires that its records are fetched back unchanged, at consecutive offsets.
func WantRoundTrip(t *testing.T, c *Conn, topic Topic, what string, b *Batch) {
	t.Helper()
	raw := b.Encode()
	from := c.LogEnd(topic, 0)
	rp := c.Produce(topic, 0, raw)
	if rp.ErrorCode != 0 {
		t.Errorf("%s: error %d", what, rp.ErrorCode)
		return
	}
	Want(t, what+": base offset", rp.BaseOffset, from)
	Want(t, what+": log end", c.LogEnd(topic, 0), from+int64(len(b.Records)))
	WantRecords(t, what, c.Records(topic, 0, from), b.Records, from)
}

// WantRecords compares what was fetched with what was sent, whose first record has offset from.
func WantRecords(t *testing.T, what string, got, sent []Record, from int64) {
	t.Helper()
	if len(got) != len(sent) {
		t.Errorf("%s: %d records, want %d", what, len(got), len(sent))
		return
	}
	for i := range sent {
		if diff := differs(got[i], sent[i], from+int64(i)); diff != "" {
			t.Errorf("%s: record %d: %s", what, i, diff)
			return
		}
	}
}

// differs describes the first difference between a fetched record and the sent one. Null and empty count as different.
func differs(got, sent Record, offset int64) string {
	same := func(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
	switch {
	case got.Offset != offset:
		return fmt.Sprintf("offset %d, want %d", got.Offset, offset)
	case got.Timestamp != sent.Timestamp:
		return fmt.Sprintf("timestamp %d, want %d", got.Timestamp, sent.Timestamp)
	case !same(got.Key, sent.Key):
		return fmt.Sprintf("key %q (null %v), want %q (null %v)", got.Key, got.Key == nil, sent.Key, sent.Key == nil)
	case !same(got.Value, sent.Value):
		return fmt.Sprintf("value of %d bytes (null %v), want %d (null %v)",
			len(got.Value), got.Value == nil, len(sent.Value), sent.Value == nil)
	case len(got.Headers) != len(sent.Headers):
		return fmt.Sprintf("%d headers, want %d", len(got.Headers), len(sent.Headers))
	}
	for i, h := range sent.Headers {
		if got.Headers[i].Key != h.Key || !same(got.Headers[i].Value, h.Value) {
			return fmt.Sprintf("header %d is %q=%q, want %q=%q", i, got.Headers[i].Key, got.Headers[i].Value, h.Key, h.Value)
		}
	}
	return ""
}

// Want marks the test as failed, without stopping it, if got differs from want.
func Want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// Require is like Want, but stops the test.
func Require[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// RequireSlice is like Require for the elements of slices. A nil slice equals an empty one.
func RequireSlice[T comparable](t *testing.T, what string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// RequireCode is like Require for Kafka's error codes, which a failure prints by name.
func RequireCode(t *testing.T, what string, got, want int16) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %s, want %s", what, CodeName(got), CodeName(want))
	}
}

// CodeName returns the name and the number of a Kafka error code.
func CodeName(code int16) string {
	if code == ErrNone {
		return "no error"
	}
	return fmt.Sprintf("%s (%d)", kerr.TypedErrorForCode(code).Message, code)
}

// WantOneOf is like Want, but accepts any of several values.
func WantOneOf[T comparable](t *testing.T, what string, got T, wants ...T) {
	t.Helper()
	for _, w := range wants {
		if got == w {
			return
		}
	}
	t.Errorf("%s: got %v, want one of %v", what, got, wants)
}
