package wire

import (
	"bytes"
	"testing"
)

func TestReaderReadsWhatIsAppended(t *testing.T) {
	for _, flexible := range []bool{false, true} {
		b := AppendInt64(AppendInt32(AppendInt16(nil, -2), -3), -4)
		b = AppendNullString(AppendString(AppendArrayLength(b, 2, flexible), "name", flexible), flexible)
		b = AppendNoTags(b, flexible)
		for n := range len(b) + 1 {
			r := NewReader(b[:n], flexible)
			numbers := [...]int{int(r.Int16()), int(r.Int32()), int(r.Int64()), r.Array(1)}
			name, _ := r.NullableString()
			_, present := r.NullableString()
			r.SkipTags()
			if r.Bad() != (n < len(b)) || len(r.Rest()) > 0 {
				t.Errorf("flexible %v, %d of %d bytes: %v, %d left", flexible, n, len(b), r.Err(), len(r.Rest()))
			}
			if !r.Bad() && (numbers != [...]int{-2, -3, -4, 2} || string(name) != "name" || present) {
				t.Errorf("flexible %v: read %v, %q, %v", flexible, numbers, name, present)
			}
		}
	}
}

func TestKnownTagHoldsExactlyItsValue(t *testing.T) {
	f := func(want error, b ...byte) {
		t.Helper()
		r := NewReader(b, true)
		_, value := r.Tag()
		value.Int16()
		r.EndTag(&value)
		if r.Err() != want {
			t.Errorf("% x: %v, want %v", b, r.Err(), want)
		}
	}
	f(nil, 0, 2, 1, 1)
	f(ErrTruncated, 0, 1, 1, 1)
	f(ErrTagSize, 0, 3, 1, 1, 1)
	f(ErrLength, 0, 3, 1, 1)
}

func TestTagsOfARequestAreLimited(t *testing.T) {
	limited := NewReader(bytes.Repeat([]byte{1, 0, 0}, requestTagsMax+1), true)
	lifted := limited
	lifted.LiftTagLimit()
	for range requestTagsMax + 1 {
		limited.SkipTags()
		lifted.SkipTags()
	}
	if limited.Err() != ErrTags || lifted.Err() != nil {
		t.Errorf("limited: %v, lifted: %v", limited.Err(), lifted.Err())
	}
}
