// Package chunkformat decodes chunks, which are runs of whole stored appends that are compressed and read together, and finds offsets in
// them. It does not know which file or object holds a chunk. It is pure.
package chunkformat
