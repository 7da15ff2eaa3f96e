package engine

import (
	"math"

	"millrace/engine/ondisk"
)

// tailGuard is the number of zero bytes written after an append where a failed write may have left data. It keeps recovery from
// mistaking the failed write for a valid append.
const tailGuard = 128

// unpaddedBytes is how much is written without padding after an append has waited for an fsync or for writeback. The next wait may be near.
const unpaddedBytes = 16 * ondisk.PaddingBytes

var zeros [ondisk.PaddingBytes]byte

// suspendPadding turns padding off for unpaddedBytes from a position on. Only the shard's writer calls it.
func (s *segment) suspendPadding(position int64) { s.unpaddedEnd = position + unpaddedBytes }

// zerosBehind returns the number of zero bytes to write after a part of c.
func (p *part) zerosBehind(c *bundle) int64 {
	return max(min(p.segment.staleEnd-p.end, tailGuard), p.padding(c))
}

// padding returns the number of zero bytes that align the end of a write. The kernel covers a write with the largest aligned
// folios that fit, so an unaligned end allocates several small ones, and the next write as many again. Copying zeros is
// cheaper.
func (p *part) padding(c *bundle) int64 {
	aligned := (p.end + ondisk.PaddingBytes - 1) &^ (ondisk.PaddingBytes - 1)
	store := p.segment.shard.store
	config := p.segment.shard.config.Load()

	switch {
	case p.end-p.position < store.opts.Thresholds.PaddedWriteMin, p.end <= ondisk.PaddingFrom, !store.fs.LargeFolios():
		return 0
	case config.FlushMessages != math.MaxInt64, config.FlushInterval != math.MaxInt64: // each fsync would write the zeros
		return 0
	case c.awaitsFsync(), p.position < p.segment.unpaddedEnd: // likewise
		return 0
	case aligned-p.position < ondisk.PaddingBytes: // an earlier write began this folio
		return 0
	case aligned > p.segment.allocated.Load(): // padding must not fail an append on a full disk, or pass segment.bytes
		return 0
	}
	return aligned - p.end //path: write: padding
}

// awaitsFsync reports whether one of the bundle's appends needs an fsync, whatever the flush configs say.
func (c *bundle) awaitsFsync() bool { return c.durable || (c.promised && c.shard.flushesAlone()) }
