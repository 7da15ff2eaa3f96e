package packed

import (
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"millrace/engine/model"
)

const identity = 0x5eed1234

// sparse returns the records that compaction left of the ten offsets from base.
func sparse(base int64) []model.Record {
	return []model.Record{
		{Offset: base + 1, Value: []byte("value")},
		{Offset: base + 2, TimestampDelta: 70, Key: []byte("key")},
		{Offset: base + 6, TimestampDelta: -1, Key: []byte{}, Value: []byte{}, Headers: []byte("\x02\x02h\x01")},
	}
}

func sparseList() (list []byte) {
	for _, r := range sparse(0) {
		list = AppendRecord(list, &r, r.Offset)
	}
	return list
}

func stored(base int64, codec model.Codec, count, content int, body []byte) []byte {
	var b model.Builder
	b.Begin(nil, identity, &model.AppendHeader{Kind: model.KindData, Codec: codec, LastOffset: 9, LeaderEpoch: 3,
		BaseTimestamp: 5, MaxTimestamp: 75,
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}, base)
	if codec != model.CodecNone {
		b.AddPacked(codec, count, content, body)
		return b.Finish(nil)
	}
	for _, r := range sparse(base) {
		b.Add(&r)
	}
	return b.Finish(nil)
}

// mixedLog has a decoded append and one of each codec, at offsets 0 to 49.
func mixedLog(t *testing.T) (log []byte, records []model.Record) {
	log, records = stored(0, model.CodecNone, 0, 0, nil), sparse(0)
	for c := model.CodecGzip; c <= model.CodecMax; c++ {
		log = append(log, stored(10*int64(c), c, 3, len(sparseList()), compressBody(t, c, sparseList()))...)
		records = append(records, sparse(10*int64(c))...)
	}
	return log, records
}

func TestReaderYieldsEveryRange(t *testing.T) {
	log, records := mixedLog(t)
	var r Reader
	for from := range int64(50) {
		for upTo := from; upTo <= 51; upTo++ {
			r.Reset(Source{Bytes: log, Identity: identity, From: from, UpTo: upTo})
			for _, want := range records {
				if want.Offset >= from && want.Offset < upTo && (!r.Next() || !reflect.DeepEqual(r.Record, want)) {
					t.Fatalf("[%d, %d): %+v, want %+v: %v", from, upTo, r.Record, want, r.Err())
				}
			}
			if r.Next() || r.Err() != nil || r.NextOffset() != min(upTo, 50) {
				t.Fatalf("[%d, %d) ends at %d: %v", from, upTo, r.NextOffset(), r.Err())
			}
		}
	}
	for r.Reset(Source{Bytes: log, Identity: identity, UpTo: 50, UnpackBytesMax: int64(len(sparseList()))}); r.Next(); {
	}
	if !errors.Is(r.Err(), ErrBudget) || r.NextOffset() != 20 {
		t.Errorf("a budget for one append ends at %d: %v", r.NextOffset(), r.Err())
	}
}

func TestReaderFindsEveryFlippedByte(t *testing.T) {
	log, _ := mixedLog(t)
	var r Reader
	for i := range log {
		log[i] ^= 4
		for r.Reset(Source{Bytes: log, Identity: identity, UpTo: 50}); r.Next(); {
		}
		log[i] ^= 4
		if r.Err() == nil {
			t.Errorf("byte %d", i)
		}
	}
}

func TestGoldenBytes(t *testing.T) {
	list := sparseList()
	block := append([]byte{byte(len(list)), byte(len(list)-1) << 2}, list...) // one snappy literal, whatever the library does
	got := stored(1000, model.CodecSnappy, 3, len(list), append(append([]byte(xerialHeader), 0, 0, 0, byte(len(block))), block...))
	golden, err := os.ReadFile("testdata/packed-v1.hex")
	if err != nil || strings.ReplaceAll(string(golden), "\n", "") != hex.EncodeToString(got) {
		t.Fatalf("written %x: %v", got, err)
	}
	var r Reader
	r.Reset(Source{Bytes: got, Identity: identity, UpTo: 2000})
	for _, want := range sparse(1000) {
		if !r.Next() || !reflect.DeepEqual(r.Record, want) {
			t.Errorf("%+v, want %+v: %v", r.Record, want, r.Err())
		}
	}
}

// FuzzReader puts arbitrary streams, and valid streams of arbitrary lists, behind correct checksums.
func FuzzReader(f *testing.F) {
	list := sparseList()
	f.Add(uint8(0), uint8(3), uint16(0), list)
	for c := model.CodecGzip; c <= model.CodecMax; c++ {
		f.Add(uint8(c), uint8(3), uint16(len(list)), compressBody(f, c, list))
		f.Add(uint8(c), uint8(3), uint16(len(list)), compressBody(f, c, make([]byte, 200<<10)))
	}
	var r Reader
	f.Fuzz(func(t *testing.T, number, count uint8, content uint16, body []byte) {
		codec := model.Codec(number) % (model.CodecMax + 1)
		if codec == model.CodecNone {
			codec, content, body = model.CodecSnappy, uint16(len(body)), compressBody(t, model.CodecSnappy, body)
		}
		n, last := 0, int64(99)
		for r.Reset(Source{Bytes: stored(100, codec, int(count), int(content), body), Identity: identity, UpTo: 200}); r.Next(); n++ {
			if r.Record.Offset <= last || r.Record.Offset > 109 || model.CheckHeaders(r.Record.Headers) != nil {
				t.Fatalf("%+v after offset %d", r.Record, last)
			}
			last = r.Record.Offset
		}
		if r.Err() == nil && n != int(count) || cap(r.unpacker.data()) > 128<<10 {
			t.Fatalf("%d of %d records in %d bytes: %v", n, count, cap(r.unpacker.data()), r.Err())
		}
	})
}
