package packed

import (
	"encoding/binary"
	"strings"
	"testing"

	"millrace/engine/model"
)

func wantLZ4Form(t *testing.T, what string, body []byte, want Form) {
	t.Helper()
	if _, form, err := new(Unpacker).Unpack(model.CodecLZ4, body, 1<<20); err != nil || form != want {
		t.Errorf("%s: form %d, want %d: %v", what, form, want, err)
	}
}

func TestLZ4BlockWithAWrongEndIsUnusual(t *testing.T) {
	f := func(what string, want Form, blocks ...string) {
		t.Helper()
		frame := []byte("\x04\x22\x4d\x18\x60\x40\x82")
		for _, block := range blocks {
			frame = append(binary.LittleEndian.AppendUint32(frame, uint32(len(block))), block...)
		}
		wantLZ4Form(t, what, append(frame, 0, 0, 0, 0), want)
	}
	f("a few literals alone", Usual, "\x20ab")
	f("last match 12 bytes before the end", Usual, "\x13a\x01\x00\x50bcdef")
	f("long lengths", Usual, "\xff\xff\x00"+strings.Repeat("a", 270)+"\x01\x00\xff\x01\xf0\x00"+strings.Repeat("b", 15))
	f("last match 11 bytes before the end", Unusual, "\x12a\x01\x00\x50bcdef")
	f("four literals after a match that repeats their token", Unusual, "\x1e\x40\x01\x00\x40abcd")
	f("a match at the end", Unusual, "\x8cab\x08\x00xyzw\x08\x00")
	f("in an earlier block", Unusual, "\x12a\x01\x00\x50bcdef", "\x20ab")
}

func TestOwnLZ4BlocksEndProperly(t *testing.T) {
	var p Packer
	for _, level := range []int{lz4LevelDefault, lz4LevelMax} {
		for size := 1; size < 100; size++ {
			body, err := p.Pack(nil, Method{Codec: model.CodecLZ4, Level: level}, make([]byte, size))
			if err != nil {
				t.Fatal(err)
			}
			wantLZ4Form(t, "zeros", body, Usual)
		}
	}
}
