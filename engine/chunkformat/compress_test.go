package chunkformat

import (
	"bytes"
	"testing"
)

// stream returns bytes with any mixture of frequent symbols, noise, runs and repetitions, near and far.
func (g *generator) stream(size int) []byte {
	var b []byte
	symbols := pick(g, 1, 2, 10, 60, 256)
	literalsMax, lengthMax, offsetMax := pick(g, 1, 4, 40, 300, 90_000), pick(g, 1, 9, 40, 300, 200_000), pick(g, 1, 3, 100, size+1)
	for offset := 1; len(b) < size; {
		for range 1 + g.IntN(literalsMax) {
			b = append(b, byte(g.IntN(1+g.IntN(symbols))))
		}
		if g.oneIn(3000) {
			b = append(b, g.noise(2*stepBytes)...)
		}
		if g.oneIn(2) {
			offset = 1 + g.IntN(min(offsetMax, len(b)))
		}
		for range pick(g, lengthMax, g.IntN(lengthMax)) {
			b = append(b, b[len(b)-offset])
		}
	}
	return b[:size]
}

func TestLibraryDecodesEveryFrame(t *testing.T) {
	var c compressor
	library := newWorkspace().zstd
	for seed := range uint64(600) {
		g := newGenerator(seed)
		b := g.stream(frameCostBytes + g.IntN(pick(g, 200, 200, 3000, 3000, 20_000, 5*stepBytes)))
		frame, ok := c.withoutMatches(b)
		if !ok {
			frame = c.withMatches(b)
		}
		if got, err := library.DecodeAll(frame, make([]byte, 0, len(b))); err != nil || !bytes.Equal(got, b) {
			t.Fatalf("seed %d: the first %d of %d bytes are restored: %v", seed, commonPrefix(got, b), len(b), err)
		}
	}
}

func TestMatchesByChanceAreNotUsed(t *testing.T) {
	g := newGenerator(1)
	digits := make([]byte, 50_000)
	for i := range digits {
		digits[i] = '0' + byte(g.IntN(4))
	}
	var c compressor
	if n := len(c.compress(digits)); n > len(digits)/4*102/100 {
		t.Errorf("%d digits of two bits take %d bytes", len(digits), n)
	}
}
