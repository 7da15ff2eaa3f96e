package tier

import (
	"testing"

	"millrace/engine/model"
	"millrace/packed"
)

const testIdentity = 7

// testAppend returns an append at offset 10 whose records each have one byte of values. CodecNone makes the canonical form.
func testAppend(t *testing.T, codec model.Codec, values string, change func(*model.AppendHeader)) storedAppend {
	h := model.AppendHeader{Kind: model.KindData, Codec: model.CodecSnappy, LastOffset: int64(len(values) - 1), ProducerID: 1}
	if change != nil {
		change(&h)
	}

	var b model.Builder
	b.Begin(nil, testIdentity, &h, 10)
	var list []byte
	for i, value := range []byte(values) {
		list = append(list, 14, 0, 0, byte(2*i), 1, 2, value, 0)
		if codec == model.CodecNone {
			b.AddValue(10+int64(i), 0, []byte{value})
		}
	}
	if codec != model.CodecNone {
		body, err := new(packed.Packer).Pack(nil, packed.Default(codec), list)
		if err != nil {
			t.Fatal(err)
		}
		b.AddPacked(codec, len(values), len(list), body)
	}

	a, err := firstAppend(b.Finish(nil), testIdentity)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestAppendsAreEqualInAnyFormButOnlyWithTheSameRecords(t *testing.T) {
	forms := []model.Codec{model.CodecNone, model.CodecSnappy, model.CodecGzip}
	f := func(name, values string, change func(*model.AppendHeader), equal, sameRecords bool) {
		t.Helper()
		for _, ours := range forms {
			for _, theirs := range forms {
				a, b := testAppend(t, ours, "abc", nil), testAppend(t, theirs, values, change)
				if a.equal(b) != equal || a.sameRecords(b) != sameRecords {
					t.Errorf("%s, as %s and %s: equal is %t, and sameRecords %t", name, ours, theirs, a.equal(b), a.sameRecords(b))
				}
			}
		}
	}
	f("a copy", "abc", nil, true, true)
	f("another value", "abd", nil, false, false)
	f("fewer records", "ab", func(h *model.AppendHeader) { h.LastOffset = 2 }, false, false)
	f("another epoch", "abc", func(h *model.AppendHeader) { h.LeaderEpoch++ }, false, false)
	f("another producer", "abc", func(h *model.AppendHeader) { h.ProducerID++ }, false, false)
	f("a delete horizon", "abc", func(h *model.AppendHeader) { h.Flags, h.DeleteHorizon = model.FlagDeleteHorizon, 5 }, false, true)
}
