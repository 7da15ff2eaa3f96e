package filter

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// search collects all matches in parts, and counts the parts.
func search(x *Index, filter string, stepsMax, visitsMax int) (names []string, parts int) {
	for from := ""; parts == 0 || from != ""; parts++ {
		visits := 0
		from = x.Search(filter, from, stepsMax, func(name, _ []byte) bool {
			names, visits = append(names, string(name)), visits+1
			return visits < visitsMax
		})
	}
	return names, parts
}

func TestIndexAndMatchAgree(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(words ...string) string {
		levels := make([]string, 1+random.IntN(4)+8*(random.IntN(8)/7))
		for i := range levels {
			levels[i] = words[random.IntN(len(words))]
		}
		return strings.Join(levels, "/")
	}
	x, names, long := NewIndex(), map[string][]byte{}, strings.Repeat("a", 200)
	for i := range 3000 {
		name := text("a", "ab", "a-", "", "$s", long) + strings.Repeat("z", blockBytesMax*(i%200/199))
		want, exists := names[name]
		if got := x.Get([]byte(name)); !bytes.Equal(got, want) {
			t.Fatalf("%q has %x, want %x", name, got, want)
		}
		if exists && i%2 == 0 {
			x.Remove([]byte(name))
			delete(names, name)
		} else if name != "" {
			names[name] = bytes.Repeat([]byte{byte(i)}, 1+random.IntN(255))
			x.Put([]byte(name), names[name])
		}
		if i%5 != 0 {
			continue
		}
		filter := text("a", "ab", "", "$s", "+", "+")
		if filter == "" || random.IntN(3) == 0 {
			filter = strings.TrimPrefix(filter+"/#", "/")
		}
		matches := slices.DeleteFunc(slices.Collect(maps.Keys(names)), func(name string) bool { return !Match(filter, []byte(name)) })
		slices.Sort(matches)
		if got, _ := search(x, filter, 1+random.IntN(20), 1+random.IntN(5)); !slices.Equal(got, matches) || x.Len() != len(names) {
			t.Fatalf("%q among %d names: got %q, want %q", filter, x.Len(), got, matches)
		}
	}
	left := slices.Sorted(maps.Keys(names))
	for len(left) > 0 {
		i := random.IntN(len(left))
		x.Remove([]byte(left[i]))
		left = slices.Delete(left, i, i+1)
		if len(left)%100 != 0 {
			continue
		}
		var got []string
		x.Scan("", func(name, value []byte) bool {
			got = append(got, string(name))
			return bytes.Equal(value, names[string(name)])
		})
		if !slices.Equal(got, left) || x.Len() != len(left) {
			t.Fatalf("the scan found %d of %d names, and %d are counted", len(got), len(left), x.Len())
		}
	}
	if x.Bytes() != 0 || x.blocks.Len() != 0 {
		t.Errorf("%d bytes and %d blocks are left", x.Bytes(), x.blocks.Len())
	}
}

func TestSearchDoesNotVisitUnrelatedNames(t *testing.T) {
	x := NewIndex()
	for i := range 20_000 {
		x.Put(fmt.Appendf(nil, "site/%d/dev%d/config", i, i), []byte{1})
		x.Put(fmt.Appendf(nil, "site/1/dev%d/state", i), []byte{1})
	}
	matches := map[string]int{"site/+/dev11/config": 1, "+/+/dev11/#": 2, "+/+/+": 0, "site/+/+/alarm": 0, "sit/#": 0, "site/40/#": 1}
	for filter, want := range matches {
		if got, parts := search(x, filter, 2000, 10); len(got) != want || parts > 1 {
			t.Errorf("%s found %q in %d parts of 2,000 steps", filter, got, parts)
		}
	}
}

func TestIndexCountsItsHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const count = 40_000
	f := func(bytesMax int64, name func(i int) []byte) {
		t.Helper()
		before, x := heap(), NewIndex()
		check := func() {
			t.Helper()
			used := heap() - before
			t.Logf("%d names like %s: %d bytes each, counted as %d", x.Len(), name(count), used/int64(x.Len()), x.Bytes()/int64(x.Len()))
			if used > x.Bytes()*23/20 || used < x.Bytes()*17/20 || x.Bytes() > bytesMax*int64(x.Len()) {
				t.Fail()
			}
		}
		for i := range count {
			x.Put(name(i), make([]byte, 14))
		}
		check()
		for i := range count {
			if i%3 != 0 {
				x.Remove(name(i))
			}
		}
		bytesMax += bytesMax / 2
		check()
	}
	f(40, func(i int) []byte { return fmt.Appendf(nil, "site/%d/device%d/state", i%100, i) })
	f(70, func(i int) []byte {
		random := rand.NewPCG(uint64(i), 1)
		return fmt.Appendf(nil, "devices/%016x%016x/state", random.Uint64(), random.Uint64())
	})
}
