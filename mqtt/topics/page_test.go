package topics

import "testing"

func TestLargePagesStayWithinTheCachesBytes(t *testing.T) {
	c := pageCache{bytesMax: 100}
	f := func(size, want int) {
		t.Helper()
		c.evict().bytes = make([]byte, size)
		c.trim()
		held := 0
		for i := range c.slots {
			held += cap(c.slots[i].bytes)
		}
		if held != want {
			t.Errorf("after a page of %d bytes the cache holds %d, want %d", size, held, want)
		}
	}
	f(10, 10)
	f(60, 70)
	f(50, 60)
	f(500, 500)
	f(10, 10)
}

func TestFewLargePagesAreFetchedAtOnce(t *testing.T) {
	for size, want := range map[int]int{1: fetchesMax, 50: 2, 500: 1} {
		c := pageCache{bytesMax: 100, fetchedBytes: size}
		for c.mayFetch() {
			c.fetching++
		}
		if c.fetching != want {
			t.Errorf("%d pages of %d bytes are fetched at once, want %d", c.fetching, size, want)
		}
	}
}
