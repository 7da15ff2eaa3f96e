// Package chunkformat encodes and decodes chunks, which are runs of whole stored appends that are compressed and read together, and
// finds offsets and times in them. It does not know which file or object holds a chunk. It is pure.
//
// The method Streams takes appends apart, so that like is compressed with like, and leaves out what can be computed again: checksums,
// offsets, lengths and sequences. docs/contributing/format.md has the bytes. From the bottom up:
//
//   - A stream is a string of bytes that is compressed by itself (stream.go, compress.go).
//   - A column is a sequence of values, of which it stores each distinct one once (column.go; intake.go, columnwriter.go, table.go).
//   - A record's shape names the columns whose next values make up the record (records.go). Where a value is cut into fields is the
//     encoder's choice (fields.go, lines.go, fuse.go): any cut is lossless, so nothing is validated, and a better one needs no new format.
//   - Headers and timestamps are stored as their differences from a prediction (headers.go), ahead of all else.
//
// Invariants:
//   - A chunk decodes to the very bytes that were encoded. Encode checks that for each chunk.
//   - Decoding takes time and memory in proportion to the chunk's stored and decoded sizes, whatever its bytes.
package chunkformat
