package legacy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/packed"
)

func setOf(messages ...message) (set []byte) {
	for _, m := range messages {
		set = m.appendTo(set)
	}
	return set
}

// wrapped returns a compressed message.
func wrapped(t testing.TB, wrapper message, codec model.Codec, inner []byte) []byte {
	value, err := new(packed.Packer).Pack(nil, packed.Default(codec), inner)
	if err != nil {
		t.Fatal(err)
	}
	wrapper.Value, wrapper.Attributes = value, wrapper.Attributes|int8(codec)
	return wrapper.appendTo(nil)
}

// stored converts a whole log and lists its records as "offset@timestamp", with a bar between batches.
func stored(set []byte) (text string, err error) {
	var c Converter
	for len(set) > 0 {
		converted, size, err := c.Stored(set, 1<<20)
		if err != nil {
			return text, err
		}
		back, _, _, err := c.messages(nil, converted, wanted{magic: 1, bytesMax: 1 << 20})
		for m := (message{}); err == nil && len(back) > 0; back = back[m.size():] {
			_, err = m.parse(back)
			text += fmt.Sprintf("%d@%d ", m.Offset, m.Timestamp)
		}
		if err != nil {
			return text, err
		}
		set, text = set[size:], text+"| "
	}
	return text, nil
}

func TestStoredKeepsOffsetsAndTimestamps(t *testing.T) {
	at := func(magic int8, offset, timestamp int64) message {
		return message{Magic: magic, Offset: offset, Timestamp: timestamp}
	}
	appended := func(offset, timestamp int64) message {
		return message{Magic: 1, Attributes: attributeLogAppendTime, Offset: offset, Timestamp: timestamp}
	}
	compacted := setOf(at(1, 0, 5), at(1, 3, 4))
	for want, set := range map[string][]byte{
		"7@-1 9@-1 | 10@3 | ":      setOf(at(0, 7, 0), at(0, 9, 0), at(1, 10, 3)),
		"1@8 2@8 | 3@9 | ":         setOf(appended(1, 8), appended(2, 8), appended(3, 9)),
		"1@1 | 4294967296@1 | ":    setOf(at(1, 1, 1), at(1, 1<<32, 1)),
		"20@-1 22@-1 | ":           wrapped(t, at(0, 22, 0), model.CodecSnappy, setOf(at(0, 20, 0), at(0, 22, 0))),
		"100@5 103@4 | ":           wrapped(t, at(1, 103, 5), model.CodecGzip, compacted),
		"100@77 103@77 | 104@1 | ": append(wrapped(t, appended(103, 77), model.CodecLZ4, compacted), setOf(at(1, 104, 1))...),
	} {
		if got, err := stored(set); got != want || err != nil {
			t.Errorf("%s%v, want %s", got, err, want)
		}
	}
	if _, err := stored(wrapped(t, at(1, 9, 0), model.CodecGzip, setOf(at(1, 1, 0), at(1, 1, 0)))); !errors.Is(err, recordbatch.ErrInvalidRecord) {
		t.Errorf("a repeated offset gives %v", err)
	}
}

func TestRandomMessagesSurviveBothConversions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	field := func() []byte {
		return [][]byte{nil, {}, bytes.Repeat([]byte{byte(random.Int())}, random.IntN(300))}[random.IntN(3)]
	}
	var c Converter
	for range 300 {
		var messages []message
		magic := int8(random.IntN(2))
		for i := range 1 + random.Int64N(20) {
			messages = append(messages, message{Magic: magic, Offset: i, Timestamp: random.Int64N(1 << 50), Key: field(), Value: field()})
		}
		want := setOf(messages...)
		set := want
		if codec := model.Codec(random.IntN(4)); codec != model.CodecNone {
			set = wrapped(t, message{Magic: magic}, codec, want)
			if _, err := c.Produced(set, int64(len(want)-1)); !errors.Is(err, recordbatch.ErrTooLarge) {
				t.Fatalf("%s beyond the limit: %v", codec, err)
			}
		}
		converted, err := c.Produced(set, int64(len(want)))
		got, next, _, back := c.messages(nil, converted, wanted{magic: magic, bytesMax: len(want)})
		if err != nil || back != nil || !bytes.Equal(got, want) || next != int64(len(messages)) {
			t.Fatalf("%+v: %v, %v, next %d", messages, err, back, next)
		}
	}
}

func FuzzMessageSet(f *testing.F) {
	for magic := range int8(2) {
		plain := setOf(message{Magic: magic, Key: []byte("k"), Value: []byte("v")}, message{Magic: magic, Offset: 1})
		f.Add(plain, uint8(0))
		for codec := range uint8(3) {
			f.Add(plain, codec+1)
			f.Add(wrapped(f, message{Magic: magic, Offset: 1}, model.Codec(codec+1), plain), uint8(0))
		}
	}
	var c Converter
	f.Fuzz(func(t *testing.T, set []byte, codec uint8) {
		set = bytes.Clone(set)
		seal(set)
		if codec%4 != 0 && IsMessageSet(set) {
			set = wrapped(t, message{Magic: int8(set[magicAt]), Offset: 1}, model.Codec(codec%4), set)
		}
		check := func(converted []byte, err error) {
			var b recordbatch.Batch
			if _, refused := errors.AsType[*recordbatch.BatchError](err); refused {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			_, err = b.Parse(converted)
			_, _, _, back := c.messages(nil, converted, wanted{bytesMax: 1 << 20})
			if err != nil || back != nil || b.Count < 1 || b.Count > b.LastOffsetDelta+1 {
				t.Fatalf("%+v: %v, %v", b, err, back)
			}
		}
		check(c.Produced(set, 1<<16))
		if recordbatch.Whole(set) {
			converted, _, err := c.Stored(set, 1<<16)
			check(converted, err)
		}
	})
}

// seal corrects the checksums of a set, so that the fuzzer gets past them.
func seal(set []byte) {
	for recordbatch.Whole(set) {
		end := crcAt + int(int32(binary.BigEndian.Uint32(set[lengthAt:])))
		if end < magicAt {
			return
		}
		binary.BigEndian.PutUint32(set[crcAt:], crc32.ChecksumIEEE(set[magicAt:end]))
		set = set[end:]
	}
}

func TestE40MessagesKeepTheFramingOfSnappy(t *testing.T) {
	var c Converter
	for _, framed := range []bool{false, true} {
		value, _ := c.packer.Pack(nil, packed.Method{Codec: model.CodecSnappy, Framed: framed}, setOf(message{Value: []byte("v")}))
		set := setOf(message{Attributes: int8(model.CodecSnappy), Value: value})
		produced, err := c.Produced(set, 1<<20)
		copied, _, copyErr := c.Stored(set, 1<<20)
		if err := errors.Join(err, copyErr); err != nil {
			t.Fatal(err)
		}
		for _, batch := range [][]byte{produced, copied} {
			if packed.Framed(model.CodecSnappy, batch[recordbatch.HeaderSize:]) != framed {
				t.Errorf("%x has become %x", set, batch)
			}
		}
	}

	if m := c.shrink(message{Value: make([]byte, 10_000)}, model.CodecSnappy, 1000); !packed.Framed(m.codec(), m.Value) {
		t.Errorf("an old consumer gets %s that begins with %.16x", m.codec(), m.Value)
	}
}
