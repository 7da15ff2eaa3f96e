package chunkformat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"millrace/engine/model"
	"millrace/packed"
	"millrace/perf"
)

var decoder = NewDecoder()

// roundTrip encodes appends with the method Streams, whatever that saves, and compares what is decoded. Encode would hide a fault behind
// the method Plain.
func roundTrip(t testing.TB, e *Encoder, appends []byte, cuts bool) (stored []byte) {
	t.Helper()
	e.verifies = true
	stored, ok := e.encode(nil, appends, identity, cuts)
	if !ok {
		t.Fatal("the appends are not encoded")
	}
	got, err := decoder.Decode(nil, stored, describe(appends, Streams), identity)
	if err != nil || !bytes.Equal(got, appends) {
		t.Fatalf("the first %d of %d bytes are restored: %v", commonPrefix(got, appends), len(appends), err)
	}
	return stored
}

func TestEveryKindOfAppendIsRestored(t *testing.T) {
	var e Encoder
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			g := newGenerator(seed)
			appends := g.mixed(pick(g, 1, 3, 20, 150))
			roundTrip(t, &e, appends, true)
			roundTrip(t, &e, appends, false)
		})
	}
}

func TestValuesOfAnyFormAreRestored(t *testing.T) {
	var e Encoder
	g := newGenerator(1)
	f := func(name string, size, batch int, next func(i int) string) {
		t.Run(name, func(t *testing.T) {
			i := 0
			appends := g.steady(size, batch, func() (key, value []byte) {
				i++
				return fmt.Append(nil, "key", i%7), []byte(next(i))
			})
			roundTrip(t, &e, appends, true)
			if _, method := e.Encode(nil, appends, identity); method != Streams {
				t.Errorf("method %d", method)
			}
		})
	}
	scrambled := func(start, alphabet string) func(int) string {
		return func(int) string {
			v := []byte(start)
			for range g.IntN(30) {
				v = append(v, alphabet[g.IntN(len(alphabet))])
			}
			return string(v)
		}
	}

	f("scrambled JSON", 100_000, 9, scrambled(`{"`, `{}[]"":,\ 1a`))
	f("scrambled lines", 100_000, 9, scrambled("1 2 3 ", `[]"\  ab1`))
	f("rows", 100_000, 9, scrambled("a,b,c,", `,,,"1`))
	f("constant", 100_000, 1, func(int) string { return `{"a":1,"b":"key3"}` })
	f("fields that follow from others", 300_000, 50, func(i int) string {
		return fmt.Sprintf(`{"c":0,"k":"key%d","a":%d,"b":"%s","c":0,"n":%d}`, i%7, i%5, strings.Repeat("b", i%5*20), g.IntN(300))
	})
	f("more names than columns", 100_000, 5, func(i int) string { return fmt.Sprintf(`{"a":1,"n%d":2,"z":3}`, i%1000) })
	f("more values than codes", 3*ChunkBytes, 1000, func(i int) string {
		return fmt.Sprintf(`{"a":[%s]}`, strings.Repeat(fmt.Sprintf(`"%d",`, i%(indexedMax+500)), 2))
	})
	f("repetitions that begin late", 300_000, 100, func(i int) string { return fmt.Sprint(min(i, 2*trialValues)) })
	f("values that are prefixes of others", 100_000, 10, func(i int) string { return strings.Repeat("ab", i%40) })
	f("one long value", 1, 1, func(int) string { return "[" + strings.Repeat(string(g.event(nil))+",", 12_000) + "]" })
}

func TestEncodeChoosesByWhatItSaves(t *testing.T) {
	var e Encoder
	g := newGenerator(1)
	f := func(name string, appends []byte, wantMethod Method, wantCuts bool, percentMax int) {
		t.Helper()
		e.cutsLines = false
		out, method := e.Encode([]byte("before"), appends, identity)
		stored, kept := bytes.CutPrefix(out, []byte("before"))
		if !kept || method != wantMethod || e.cutsLines != wantCuts || 100*len(stored) > percentMax*len(appends) {
			t.Errorf("%s: method %d, cuts %v, %d of %d bytes", name, method, e.cutsLines, len(stored), len(appends))
		}
		if method == Plain && !bytes.Equal(stored, appends) {
			t.Errorf("%s: the plain bytes differ", name)
		}
	}
	values := func(next func() []byte) []byte {
		return g.steady(ChunkBytes/4, 20, func() (key, value []byte) { return nil, next() })
	}

	f("events", values(func() []byte { return g.event(nil) }), Streams, false, 7)
	if e.columnCount == firstFieldColumn {
		t.Error("JSON is cut only where lines are")
	}
	f("lines", values(g.logLine), Streams, true, 7)
	f("prose", values(func() []byte {
		return []byte(strings.Repeat("A1 ", g.IntN(9)) + pick(g, "Mended: B2 C3 D4 E5 F6 G7", "Undid H8 I9 J0 K1 L2") + fmt.Sprint(g.IntN(9999)))
	}), Streams, false, 10)
	f("short random values", values(func() []byte { return g.noise(100) }), Streams, false, 80)
	f("long random values", values(func() []byte { return g.noise(1000) }), Plain, false, 100)
	f("less than a tenth to save", values(func() []byte { return g.noise(300) }), Plain, false, 100)

	damaged := values(g.logLine)
	damaged[20] ^= 1
	f("a damaged header", damaged, Plain, false, 100)
}

func TestSampleDecidesForSomeChunksOfItsShardOnly(t *testing.T) {
	g := newGenerator(1)
	random := g.steady(ChunkBytes/2, 20, func() (key, value []byte) { return nil, g.noise(20) })
	lines := g.steady(ChunkBytes/2, 20, func() (key, value []byte) { return nil, g.logLine() })
	var e Encoder
	e.Encode(nil, random, identity)
	for i := range verdictUsesMax + 1 {
		if e.Encode(nil, lines, identity); e.cutsLines != (i == verdictUsesMax) {
			t.Fatalf("chunk %d after the sample: cuts %v", i, e.cutsLines)
		}
	}
	if e.worthCutting(lines, identity+1) {
		t.Error("the verdict applies to another shard, whose appends are not even valid")
	}
}

func TestEncodeKeepsAppendsPlainThatItCannotRestore(t *testing.T) {
	g := newGenerator(1)
	appends := g.steady(50_000, 5, func() (key, value []byte) { return nil, g.logLine() })
	var e Encoder
	if _, method := e.Encode(nil, appends, identity); method != Streams {
		t.Fatalf("method %d", method)
	}

	// The checker now takes one field for another.
	e.checker.columns[firstFieldColumn] = e.checker.columns[firstFieldColumn+1]
	if stored, method := e.Encode(nil, appends, identity); method != Plain || !bytes.Equal(stored, appends) {
		t.Errorf("method %d after a wrong decoding", method)
	}
	if first, second := e.FailedChecks(), e.FailedChecks(); first != 1 || second != 0 {
		t.Errorf("%d failed checks are reported, and then %d", first, second)
	}
}

func TestIrregularAndDamagedAppendsAreCompressedWithoutAFailedCheck(t *testing.T) {
	var e Encoder
	for seed := range uint64(300) {
		g := newGenerator(seed)
		appends := g.steady(20_000, 20, func() (key, value []byte) { return nil, g.logLine() })
		if length, _ := model.PeekAppend(appends); g.oneIn(2) {
			appends[model.HeaderSize+g.IntN(pick(g, 60, length-model.HeaderSize))] ^= 1 << g.IntN(8)
		} else {
			appends = g.any(g.any(appends))
		}

		stored, method := e.Encode(nil, appends, identity)
		got, err := decoder.Decode(nil, stored, describe(appends, method), identity)
		failed := e.FailedChecks()
		if failed > 0 || (method != Streams && len(appends) < 40_000) || err != nil || !bytes.Equal(got, appends) {
			t.Fatalf("seed %d: method %d, %d failed checks: %v", seed, method, failed, err)
		}
	}
}

func TestPackedBodiesAreStoredAsTheyAreAndHaveNoStamps(t *testing.T) {
	g := newGenerator(1)
	var appends []byte
	var bodies [][]byte
	for i := range 20 {
		bodies = append(bodies, bytes.Repeat([]byte{byte(i)}, 100))
		var b model.Builder
		h := g.header(3)
		b.Begin(appends, identity, &h, h.BaseOffset)
		b.AddPacked(model.CodecLZ4, 3, 1000, bodies[i])
		appends = b.Finish(nil)
	}

	stored, method := new(Encoder).Encode(nil, appends, identity)
	if method != Streams || !bytes.Contains(stored, slices.Concat(bodies...)) {
		t.Errorf("method %d, and the bodies are not in %x", method, stored)
	}
	for method, src := range map[Method][]byte{Streams: stored, Plain: appends} {
		if ok, err := decoder.Stamps(src, describe(appends, method), identity, nil); ok || err != nil {
			t.Errorf("method %d: stamps %v, %v", method, ok, err)
		}
	}
}

func TestNoFlippedBitOrOtherShardIsDecoded(t *testing.T) {
	appends := newGenerator(1).mixed(3)
	c := describe(appends, Streams)
	stored := roundTrip(t, new(Encoder), appends, true)
	f := func(what string, stored []byte, c Chunk, identity uint32) {
		t.Helper()
		if _, err := decoder.Decode(nil, stored, c, identity); err == nil {
			t.Fatalf("%s went unnoticed", what)
		}
	}

	for bit := range 8 * len(stored) {
		damaged := slices.Clone(stored)
		damaged[bit/8] ^= 1 << (bit % 8)
		f(fmt.Sprint("bit ", bit), damaged, c, identity)
		if _, err := decoder.Stamps(damaged, c, identity, nil); err == nil {
			t.Fatalf("bit %d went unnoticed by Stamps", bit)
		}
	}
	f("another shard", stored, c, identity+1)
	f("a later end", stored, Chunk{Bytes: c.Bytes, End: c.End + 1, Method: Streams}, identity)
	f("a larger size", stored, Chunk{Bytes: c.Bytes + 1, End: c.End, Method: Streams}, identity)
	f("a smaller size", stored, Chunk{Bytes: c.Bytes - 1, End: c.End, Method: Streams}, identity)
	f("an unknown method", stored, Chunk{Bytes: c.Bytes, End: c.End, Method: Streams + 1}, identity)
}

// uncompressed returns a chunk with the same streams in sections that are not compressed, so that a change of a byte reaches them.
func uncompressed(stored []byte) []byte {
	p := partReader{payload: cursor{b: stored[preambleBytes:]}, zstd: newWorkspace().zstd, scratch: make([]byte, ChunkBytes)}
	out := slices.Clone(stored[:preambleBytes])
	var w partWriter
	column := func() {
		kind := p.directory.uvarint()
		w.uvarint(int(kind))
		w.verbatim(p.stream())
		w.verbatim(p.stream())
		if kind == tableKind {
			w.uvarint(int(p.directory.uvarint()))
			for range 5 {
				w.verbatim(p.stream())
			}
		}
	}
	finish := func() {
		size := binary.AppendUvarint(nil, uint64(len(w.directory)))
		out = slices.Concat(out, size, size, w.directory, w.sections)
		w = partWriter{}
	}

	p.begin()
	column()
	w.verbatim(p.stream())
	w.verbatim(p.stream())
	finish()
	for p.begin(); !p.directory.done(); {
		column()
	}
	finish()
	return out
}

func TestForgedChunksAreDecodedOrRefused(t *testing.T) {
	var e Encoder
	decoded, refused := 0, 0
	for seed := range uint64(60) {
		g := newGenerator(seed)
		g.plainOnly = g.oneIn(2)
		appends := g.mixed(pick(g, 2, 10))
		if g.oneIn(3) {
			appends = g.steady(20_000, pick(g, 1, 7), func() (key, value []byte) { return loads[0].next(g) })
		}
		c := describe(appends, Streams)
		stored := roundTrip(t, &e, appends, true)
		open := uncompressed(stored)
		if !readForged(t, open, c) {
			t.Fatalf("seed %d: the chunk is refused without a change", seed)
		}

		for range 400 {
			forged := slices.Clone(pick(g, stored, open, open))
			for range 1 + g.IntN(3) {
				// The beginning has the numbers that steer the decoder.
				at := g.IntN(pick(g, len(forged), min(len(forged), 300)))
				forged[at] = pick(g, 0, 1, 0x7f, 0xff, forged[at]+1, forged[at]-1, byte(g.Uint32()))
				if g.oneIn(10) {
					copy(forged[at:], binary.AppendUvarint(nil, pick[uint64](g, 1<<31-1, 1<<32, 1<<63, 1<<64-1)))
				}
			}
			if readForged(t, forged[:pick(g, g.IntN(len(forged)), len(forged), len(forged), len(forged))], c) {
				decoded++
			} else {
				refused++
			}
		}
	}
	if decoded < 1000 || refused < 1000 {
		t.Errorf("%d chunks are decoded and %d refused, so the changes do not reach both outcomes", decoded, refused)
	}
}

func TestShapesOfEmptyFieldsTakeBoundedTime(t *testing.T) {
	g := newGenerator(1)
	appends := g.steady(ChunkBytes, 1000, func() (key, value []byte) { return nil, []byte{} })
	var e Encoder
	e.reset(false)
	e.addAppends(appends, identity)
	shapes := &e.columns[shapeColumn]
	shapes.text = append(shapes.text, bytes.Repeat([]byte{columnsMax - 1}, ChunkBytes)...)
	shapes.ends[0] = uint32(len(shapes.text))

	stored := e.appendStreams(nil, identity)
	if _, err := decoder.Decode(nil, stored, describe(appends, Streams), identity); err == nil {
		t.Error("40,000 records of a million fields each are decoded")
	}
}

func TestSeekStaysWithinBlocksThatAreDamaged(t *testing.T) {
	g := newGenerator(1)
	h := g.header(3)
	record := func(offset int64) [][]byte {
		return [][]byte{append(binary.BigEndian.AppendUint64(nil, uint64(offset)), 0, 0, 0, 12, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)}
	}
	intact := appendBlocks(nil, h, [][][]byte{record(h.BaseOffset), record(h.BaseOffset + 1), record(h.LastOffset)})

	var e Encoder
	for at := model.HeaderSize; at < len(intact); at++ {
		for _, b := range []byte{0, 40, 100, 0xff} {
			appends := slices.Clone(intact)
			appends[at] = b
			if !readForged(t, roundTrip(t, &e, appends, true), describe(appends, Streams)) {
				t.Fatalf("byte %d: not decoded", at)
			}
		}
	}
}

func TestDecodingAllocatesNothingAndKeepsLittle(t *testing.T) {
	d := NewDecoder()
	var e Encoder
	g := newGenerator(1)
	for _, load := range loads {
		appends := g.steady(ChunkBytes/2, 20, func() (key, value []byte) { return load.next(g) })
		stored, method := e.Encode(nil, appends, identity)
		c := describe(appends, method)
		dst := make([]byte, 0, c.Bytes)
		allocations := testing.AllocsPerRun(20, func() {
			_, decodeErr := d.Decode(dst, stored, c, identity)
			_, stampsErr := d.Stamps(stored, c, identity, func(Stamp) bool { return true })
			if decodeErr != nil || stampsErr != nil {
				t.Fatal(decodeErr, stampsErr)
			}
		})
		if allocations != 0 && !raceEnabled { // zstd's pools drop what they are given under the race detector
			t.Errorf("%s: %v allocations", load.name, allocations)
		}
	}

	large := g.steady(1, 1, func() (key, value []byte) { return nil, bytes.Repeat(g.noise(1000), 4000) })
	stored, method := e.Encode(nil, large, identity)
	if got, err := d.Decode(nil, stored, describe(large, method), identity); method != Streams || !bytes.Equal(got, large) {
		t.Fatal(method, err)
	}
	if kept := d.pool.idle; len(kept) != 1 || cap(kept[0].scratch) > scratchBytesKept || e.columns != nil {
		t.Errorf("%d workspaces are kept, the first with %d bytes", len(kept), cap(kept[0].scratch))
	}
}

func TestDecoderServesManyGoroutines(t *testing.T) {
	var all sync.WaitGroup
	for seed := range uint64(16) {
		all.Go(func() {
			appends := newGenerator(seed).mixed(20)
			stored, method := new(Encoder).Encode(nil, appends, identity)
			for range 20 {
				if got, err := decoder.Decode(nil, stored, describe(appends, method), identity); !bytes.Equal(got, appends) {
					t.Errorf("seed %d: %v", seed, err)
				}
			}
		})
	}
	all.Wait()
}

func TestStampsAreThoseOfTheRecords(t *testing.T) {
	var e Encoder
	for seed := range uint64(100) {
		g := newGenerator(seed)
		g.plainOnly = true
		appends := g.mixed(30)
		c := describe(appends, Streams)
		stored := roundTrip(t, &e, appends, true)

		var want, got []Stamp
		var r packed.Reader
		for r.Reset(packed.Source{Bytes: appends, Identity: identity, UpTo: c.End}); r.Next(); {
			want = append(want, Stamp{r.Record.Offset, r.Timestamp(), r.Header.LeaderEpoch})
		}
		most := pick(g, len(want)+1, 1+g.IntN(len(want)))
		ok, err := decoder.Stamps(stored, c, identity, func(s Stamp) bool {
			got = append(got, s)
			return len(got) < most
		})
		if want = want[:min(most, len(want))]; !ok || err != nil || r.Err() != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v, %v, %v:\n%v, want\n%v", seed, ok, err, r.Err(), got, want)
		}
	}
}

// FuzzStreams recomputes the checksum, so that the fuzzer reaches the parser.
func FuzzStreams(f *testing.F) {
	for seed := range uint64(8) {
		appends := newGenerator(seed).mixed(3)
		f.Add(uncompressed(roundTrip(f, new(Encoder), appends, true)), uint16(len(appends)))
	}
	f.Fuzz(func(t *testing.T, stored []byte, size uint16) {
		readForged(t, slices.Clone(stored), Chunk{Bytes: int64(size), End: 1, Method: Streams})
	})
}

// readForged gives stored a valid checksum, and uses whatever is decoded from it as a reader would.
func readForged(t *testing.T, stored []byte, c Chunk) (decoded bool) {
	if len(stored) >= flagsAt {
		binary.BigEndian.PutUint32(stored, perf.UpdateCRC32C(identity, stored[flagsAt:]))
	}
	var stamps int64
	_, _ = decoder.Stamps(stored, c, identity, func(Stamp) bool {
		stamps++
		return true
	})
	if stamps > c.Bytes/model.RecordOverhead {
		t.Fatalf("%d records in %d bytes", stamps, c.Bytes)
	}

	const untouched = "beyond the chunk"
	buffer := append(make([]byte, c.Bytes), untouched...)
	appends, err := decoder.Decode(buffer[:0], stored, c, identity)
	if string(buffer[c.Bytes:]) != untouched {
		t.Fatal("Decode has written beyond the chunk's size")
	}
	var h model.AppendHeader
	for rest := appends; len(rest) > 0; rest = rest[h.Length:] {
		if err := h.Parse(rest, identity); err != nil {
			t.Fatalf("an invalid header is decoded: %v", err)
		}
		if p := Seek(appends, identity, min(h.LastOffset, c.End-1), 300); p.Start >= p.End || p.End > len(appends) {
			t.Fatalf("a part from %d to %d in %d bytes", p.Start, p.End, len(appends))
		}
	}
	return err == nil
}

func TestPlaceholdersAreDecodedAndOtherDamageIsNot(t *testing.T) {
	g := newGenerator(1)
	g.plainOnly = true
	appends := g.any(appendPlaceholder(g.mixed(3), g.header(5)))
	c := describe(appends, Plain)
	if got, err := decoder.Decode(nil, appends, c, identity); err != nil || !bytes.Equal(got, appends) {
		t.Fatal(err)
	}

	for at := range appends {
		damaged := slices.Clone(appends)
		damaged[at] ^= 0xff
		if _, err := decoder.Decode(nil, damaged, c, identity); err == nil {
			t.Fatalf("damage at %d went unnoticed", at)
		}
	}
}
