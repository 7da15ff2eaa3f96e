//go:build !invariants

package engine

func (*Shard) checkInvariantsLocked() {}
