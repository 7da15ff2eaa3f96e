package perf

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
)

// A runnable goroutine runs when another calls GiveWay, even with only one P.
func TestGiveWay(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var ran atomic.Bool
	go ran.Store(true)
	for range 3 { // the scheduler may run the caller again at once, but not twice
		GiveWay()
	}
	if !ran.Load() {
		t.Error("the other goroutine has not run")
	}
}

func TestLongCopyAndChecksum(t *testing.T) {
	src := make([]byte, longBytes+longStepBytes+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(src)
	for _, room := range []int{0, longBytes + 1, len(src), len(src) + 1} {
		got, want := make([]byte, room), make([]byte, room)
		if n := Copy(got, src); n != copy(want, src) || !bytes.Equal(got, want) {
			t.Errorf("into %d bytes: copied %d, or other bytes", room, n)
		}
	}
	if got, want := CRC32C(src), crc32.Checksum(src, castagnoli); got != want {
		t.Errorf("checksum %x, want %x", got, want)
	}
}
