package chunkformat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
	"millrace/perf"
)

var decoder = NewDecoder()

// roundTrip encodes appends with the method Streams, whatever that saves, and compares what is decoded. Encode would hide a fault behind
// the method Plain.
func roundTrip(t testing.TB, e *Encoder, appends []byte, cuts bool) (stored []byte) {
	t.Helper()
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
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			g := newGenerator(seed)
			appends := g.mixed(pick(g, 1, 3, 20, 150))
			roundTrip(t, &e, appends, true)
			roundTrip(t, &e, appends, false)
		})
	}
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
	appends := g.any(ondisk.AppendPlaceholder(g.mixed(3), g.header(5)))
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
