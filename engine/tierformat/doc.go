// Package tierformat encodes and parses the objects of tiered storage (docs/contributing/format.md). It is pure.
//
// An object holds a range of a partition's offsets, as chunks of whole stored appends. Its footer indexes the chunks, lists
// the aborted transactions that overlap the range, and ends in a manifest of the partition's earlier objects. So the newest
// object, the head, leads to every offset.
//
// The parsers accept arbitrary input.
package tierformat

import "errors"

// Errors for objects that cannot be read.
var (
	ErrDamaged = errors.New("object is damaged")
	ErrVersion = errors.New("object was written by a newer release")
)
