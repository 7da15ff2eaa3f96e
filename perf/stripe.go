package perf

import (
	"math/bits"
	"runtime"
	_ "unsafe" // for go:linkname
)

// A P is one of the Go scheduler's GOMAXPROCS processors. A striped value has a copy, or stripe, for each, so that CPUs rarely
// write to the same cache line.

// stripesMax bounds the memory of a striped value and the time to sum it. Beyond it a few Ps share a stripe.
const stripesMax = 32

// Padding keeps the fields around it in different cache lines, even on CPUs that prefetch lines in pairs.
type Padding [128]byte

// Stripes returns the number of stripes into which state written by all CPUs should be split. It is a power of two.
func Stripes() int { return min(1<<bits.Len(uint(runtime.GOMAXPROCS(0)-1)), stripesMax) }

// stripeOf returns which of n stripes belongs to the caller's P. The goroutine may move at any time, so it is only a hint.
func stripeOf(n int) int {
	p := procPin()
	procUnpin()
	return p & (n - 1)
}

// Go has no public API for the current P. The runtime keeps these two functions linkable (go.dev/issue/67401).
//
//go:linkname procPin runtime.procPin
func procPin() int

//go:linkname procUnpin runtime.procUnpin
func procUnpin()
