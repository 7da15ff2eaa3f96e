package perf

import (
	"math/rand/v2"
	"testing"
)

func TestJoinCRC32C(t *testing.T) {
	b := make([]byte, 17<<20)
	rand.NewChaCha8([32]byte{2}).Read(b[:1<<20])
	for _, n := range []uint32{0, 1, 255, 256, 257, 65535, 65536, 1_000_003, 16<<20 + 259} {
		if got, want := JoinCRC32C(CRC32C(b[:40]), CRC32C(b[40:40+n]), n), CRC32C(b[:40+n]); got != want {
			t.Errorf("%d bytes: %08x, want %08x", n, got, want)
		}
	}
}
