// Package sample reads files of real records, and writes them to topics. `--sample`, `make bench-rest` and `make bench-life` all use it,
// so that a file means the same to each.
//
//   - A Corpus is the records of a file, in its order.
//   - A Stream repeats a corpus without end, in batches that are encoded ahead.
//   - A History is a topic whose partitions each hold a stretch of a stream. It compares what consumers get with what was written.
package sample
