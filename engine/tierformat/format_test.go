package tierformat

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
	"millrace/perf"
)

var (
	rewrite = flag.Bool("rewrite", false, "write the golden files")
	methods = []chunkformat.Method{chunkformat.Plain, chunkformat.Zstd, chunkformat.Streams}
	shard   = model.ShardID{Topic: model.TopicID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}, Partition: 3}
)

// appendOf adds an append of the range [base, last] that has records of a size at some offsets.
func appendOf(dst []byte, base, last int64, size int, offsets ...int64) []byte {
	var b model.Builder
	b.Begin(dst, shard.Identity(), &model.AppendHeader{Kind: model.KindData, LeaderEpoch: 2, LastOffset: last - base, BaseTimestamp: 1000,
		MaxTimestamp: 1000 + last, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}, base)
	for _, offset := range offsets {
		b.AddValue(offset, offset, bytes.Repeat([]byte{'a' + byte(offset%26)}, size))
	}
	return b.Finish(nil)
}

func example(t testing.TB, method chunkformat.Method) ([]byte, *Footer, [][]byte) {
	earlier := Manifest{
		{
			Ref: Ref{ID{256, 1, 4, 0xabc}, 900, 300}, Run: true, From: 0, End: 5,
			Bytes: 7000, ObjectBytes: 2000, MaxTimestamp: 990, Time: 990,
		},
		{Ref: Ref{ID{257, 2, 5, 0xdef}, 400, 90}, From: 5, End: 10, Bytes: 300, ObjectBytes: 400, MaxTimestamp: -1, Time: 1500}}
	chunks := [][]byte{appendOf(appendOf(nil, 9, 10, 40, 9, 10), 11, 11, 40, 11), appendOf(nil, 14, 16, 200, 15)}
	var w Writer
	w.Begin(Footer{Shard: shard, Ref: Ref{ID: ID{258, 2, 10, 1<<63 + 5}}, Start: 3, Uploaded: 2000, Manifest: earlier}, method)
	w.AddAborted([]model.Aborted{{ProducerID: 7, First: 8, Last: 11}, {ProducerID: 9, First: 17, Last: 30}})
	w.AddAborted([]model.Aborted{{ProducerID: 7, First: 8, Last: 11}, {ProducerID: 8, First: 15, Last: 20}})
	// The last append begins at upTo, so it is left out.
	if err := errors.Join(w.AddChunk(chunks[0], 17), w.AddChunk(appendOf(slices.Clone(chunks[1]), 17, 17, 1, 17), 17)); err != nil {
		t.Fatal(err)
	}
	object, f := w.Finish([]byte("producers"), 2, false)
	return object, f, chunks
}

func TestUnpackedAppendsMakeChunksOfTheUsualSize(t *testing.T) {
	const count, valueBytes = 30, 100_000
	var appends, want []byte
	var reader packed.Reader
	for offset := range int64(count) {
		value := bytes.Repeat([]byte{'v'}, valueBytes)
		list := binary.AppendVarint(nil, valueBytes+8)
		list = append(binary.AppendVarint(append(list, 0, 0, 0, 1), valueBytes), append(value, 0)...)
		body, err := new(packed.Packer).Pack(nil, packed.Default(model.CodecSnappy), list)

		var b model.Builder
		h := model.AppendHeader{Kind: model.KindData}
		b.Begin(nil, shard.Identity(), &h, offset)
		b.AddPacked(model.CodecSnappy, 1, len(list), body)
		stored := b.Finish(&h)
		appends = append(appends, stored...)
		if err == nil {
			want, err = reader.Canonical(want, &h, stored)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	w := Writer{Unpack: true}
	w.Begin(Footer{Shard: shard}, chunkformat.Streams)
	if err := w.AddChunk(appends, count); err != nil || w.GivenBytes() != int64(len(appends)) || w.Bytes() != int64(len(want)) {
		t.Fatalf("%d bytes became %d, want %d and %d: %v", w.GivenBytes(), w.Bytes(), len(appends), len(want), err)
	}
	object, f := w.Finish(nil, 0, false)
	var got []byte
	decoder := chunkformat.NewDecoder()
	for _, c := range f.Chunks {
		decoded, err := decoder.Decode(make([]byte, 0, c.Bytes), object[c.Position:][:c.Size], c, shard.Identity())
		if err != nil || c.Bytes > chunkformat.ChunkBytes {
			t.Fatalf("%+v: %v", c, err)
		}
		got = append(got, decoded...)
	}
	if len(f.Chunks) != 3 || !bytes.Equal(got, want) {
		t.Errorf("%d chunks have %d bytes, want 3 with the %d of the canonical forms", len(f.Chunks), len(got), len(want))
	}
}

// read parses and decodes a whole object.
func read(object []byte, id ID) (f *Footer, chunks [][]byte, err error) {
	size := int64(len(object))
	n, err := FooterSize(object, size)
	if err != nil {
		return nil, nil, err
	}
	f, err = ParseFooter(object[size-n:], shard, Ref{id, size, n})
	if err != nil {
		return nil, nil, err
	}
	for _, c := range f.Chunks {
		if c.Bytes > 1<<20 {
			return nil, nil, ErrDamaged // not worth the memory
		}
		appends, err := decoder.Decode(make([]byte, 0, c.Bytes), object[c.Position:][:c.Size], c, shard.Identity())
		if err != nil {
			return nil, nil, errors.Join(ErrDamaged, err)
		}
		chunkformat.Seek(appends, shard.Identity(), c.End-1, 1)
		chunks = append(chunks, appends)
	}
	return f, chunks, f.Producers.Verify(object[f.Producers.Position:][:f.Producers.Size])
}

var decoder = chunkformat.NewDecoder()

func TestGoldenObjects(t *testing.T) {
	for name, method := range map[string]chunkformat.Method{
		"testdata/raw-v1.hex": chunkformat.Plain, "testdata/zstd-v1.hex": chunkformat.Zstd, "testdata/streams-v2.hex": chunkformat.Streams,
	} {
		object, want, appends := example(t, method)
		if *rewrite {
			var text strings.Builder
			for line := range slices.Chunk(object, 48) {
				text.WriteString(hex.EncodeToString(line) + "\n")
			}
			if err := os.WriteFile(name, []byte(text.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, _ := os.ReadFile(name)
		golden, _ := hex.DecodeString(strings.ReplaceAll(string(text), "\n", ""))
		f, chunks, err := read(golden, want.ID)
		if err != nil || !reflect.DeepEqual(chunks, appends) || f.Chunks[0].Method != method {
			t.Fatalf("%s: %v, %+v", name, err, f)
		}
		if written, stored := object[len(object)-8:], golden[len(golden)-8:]; !bytes.Equal(written, stored) {
			t.Errorf("%s has the version and magic %q, and %q is written", name, stored, written)
		}
		// Compressed bytes may change with the encoder.
		if method == chunkformat.Plain && (!bytes.Equal(object, golden) || !reflect.DeepEqual(f, want)) {
			t.Errorf("%s is not what is written:\n%+v\n%+v", name, f, want)
		}
		wantAborted := []model.Aborted{{ProducerID: 7, First: 8, Last: 11}, {ProducerID: 8, First: 15, Last: 20}}
		if !slices.Equal(f.Aborted, wantAborted) || f.End != 17 {
			t.Errorf("%s ends at %d with aborted %v", name, f.End, f.Aborted)
		}
	}
}

func TestPlaceholderEndsAnObject(t *testing.T) {
	intact := appendOf(nil, 0, 0, 500, 0)
	h := model.AppendHeader{Identity: shard.Identity(), BaseOffset: 1, LastOffset: 5}
	for _, method := range methods {
		var w Writer
		w.Begin(Footer{Shard: shard}, method)
		if err := w.AddChunk(ondisk.AppendPlaceholder(intact, h), 6); !errors.Is(err, model.ErrChecksum) || w.End() != 1 {
			t.Errorf("method %d: %v, and the object ends at %d", method, err, w.End())
		}
	}
}

func TestNames(t *testing.T) {
	id := ID{258, 2, 10, 1<<63 + 5}
	name := id.Name(shard)
	if name != "topics/0102030405060708090a0b0c0d0e0f10/3/00000000000000000258-0000000002-00000000000000000010-8000000000000005" {
		t.Error(name)
	}
	if got, ok := ParseName(shard, name); !ok || got != id {
		t.Error(got, ok)
	}
	others := []string{"", name + ".bak", name[:len(name)-1], Prefix(shard) + "README", strings.Replace(name, "/3/", "/4/", 1)}
	for _, foreign := range others {
		if _, ok := ParseName(shard, foreign); ok {
			t.Errorf("%q is taken for an object", foreign)
		}
	}
}

func TestNoFlippedBitOrCutChangesWhatIsRead(t *testing.T) {
	for _, method := range methods {
		object, want, appends := example(t, method)
		for bit := range 8 * len(object) {
			damaged := slices.Clone(object)
			damaged[bit/8] ^= 1 << (bit % 8)
			f, chunks, err := read(damaged, want.ID)
			if err == nil && (method != chunkformat.Zstd || !reflect.DeepEqual(f, want) || !reflect.DeepEqual(chunks, appends)) {
				t.Fatalf("bit %d went unnoticed", bit)
			} else if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrVersion) {
				t.Fatalf("bit %d: %v", bit, err)
			}
		}
		for size := range len(object) {
			if _, _, err := read(object[:size], want.ID); err == nil {
				t.Fatalf("an object cut to %d bytes is read", size)
			}
		}
		if _, _, err := read(object, ID{Sequence: 1}); !errors.Is(err, ErrDamaged) {
			t.Errorf("under another name: %v", err)
		}
	}
}

// FuzzObject recomputes the footer's checksum, so that the fuzzer reaches the parser.
func FuzzObject(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	var id ID
	for _, method := range methods {
		object, footer, _ := example(f, method)
		f.Add(object)
		id = footer.ID
		for range 300 {
			changed := slices.Clone(object)
			changed[len(changed)-1-random.IntN(int(footer.FooterSize))] = byte(random.Uint32())
			f.Add(changed)
		}
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		object = slices.Clone(object)
		if n, err := FooterSize(object, int64(len(object))); err == nil {
			trailer := len(object) - TrailerSize
			binary.BigEndian.PutUint32(object[trailer:], perf.CRC32C(object[len(object)-int(n):trailer]))
		}
		if footer, _, err := read(object, id); err == nil {
			if all := footer.Manifest.Next(footer.Start); len(all) > 0 && all.Sum().End != footer.End {
				t.Errorf("the manifest ends at %d, the object at %d", all.Sum().End, footer.End)
			}
		}
	})
}

// A reader that continues where each part ends gets every record once, for any limit and whatever compaction removed.
func TestSeekLosesNoRecord(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for round := range 30 {
		var appends []byte
		var want []int64
		end := int64(0)
		for range 1 + random.IntN(5) {
			base, from := end+random.Int64N(3), len(want)
			end = base + 1 + random.Int64N(40)
			for offset := base; offset < end; offset++ {
				if offset == base || round%2 == 0 || random.IntN(3) == 0 {
					want = append(want, offset)
				}
			}
			appends = appendOf(appends, base, end-1, []int{10, 20_000, 140_000}[random.IntN(3)], want[from:]...)
		}
		for _, most := range []int{1, 200_000, len(appends)} {
			var got []int64
			var r packed.Reader
			for offset := int64(0); offset < end; offset = r.NextOffset() {
				p := chunkformat.Seek(appends, shard.Identity(), offset, most)
				r.Reset(packed.Source{
					Bytes: appends[p.Start:p.End], AtBlock: p.AtBlock, Header: p.Header, Identity: shard.Identity(),
					From: offset, UpTo: end,
				})
				for r.Next() {
					got = append(got, r.Record.Offset)
				}
				if r.Err() != nil || r.NextOffset() <= offset || p.End-p.Start > max(most, 2*141_000) {
					t.Fatalf("round %d, offset %d: %v, next %d, %d bytes", round, offset, r.Err(), r.NextOffset(), p.End-p.Start)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("round %d, at most %d bytes: %v, want %v", round, most, got, want)
			}
		}
	}
}

func TestManifestFoldsFullRuns(t *testing.T) {
	var m Manifest
	for i := range int64(2*RunObjects + 3) {
		m = append(m.Next(10), Entry{Ref: Ref{ID: ID{Sequence: i + 1}}, From: 10 * i, End: 10*i + 10, Bytes: 1})
	}
	sum := m.Sum()
	if len(m) != 4 || len(m.Objects()) != 2 || m[0].Sequence != RunObjects+1 || sum.From != 10 || sum.Bytes != 2*RunObjects+2 {
		t.Errorf("%+v", m)
	}
}

func TestK16ObjectAgesRecordsWithoutATimestampFromTheUpload(t *testing.T) {
	f := func(wantTime int64, wantChunks int, timestamps ...int64) {
		t.Helper()
		var appends []byte
		for offset, timestamp := range timestamps {
			var b model.Builder
			h := model.AppendHeader{Kind: model.KindData, BaseTimestamp: timestamp, MaxTimestamp: timestamp}
			b.Begin(appends, shard.Identity(), &h, int64(offset))
			b.AddValue(int64(offset), 0, nil)
			appends = b.Finish(nil)
		}

		var w Writer
		w.Begin(Footer{Shard: shard, Uploaded: 2000}, chunkformat.Plain)
		added := w.AddChunk(appends, 100)
		object, _ := w.Finish(nil, 0, false)
		footer, chunks, err := read(object, ID{})
		if err = errors.Join(added, err); err != nil {
			t.Fatal(err)
		}
		if got := footer.Manifest[0].Time; got != wantTime || len(chunks) != wantChunks || !bytes.Equal(slices.Concat(chunks...), appends) {
			t.Errorf("%v: time %d in %d chunks, want %d in %d", timestamps, got, len(chunks), wantTime, wantChunks)
		}
	}
	f(20, 1, 10, 20)
	f(2000, 1, -1, -1)
	f(2000, 2, -1, 10)
	f(2000, 3, 10, -1, 20, -1, 30, -1)
	f(3000, 2, 3000, -1)
}
