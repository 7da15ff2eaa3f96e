// Package recordbatch turns Kafka's v2 record batches into stored appends and back (KIP-98; "Record
// Batch" in the protocol guide).
//
// Producing: Batch.ParseProduced checks one batch in place, and Decoder.Open decompresses it within limits.
// Decoder.EncodeAppend then walks its records once, checks each and writes the protocol-neutral form through a model.Builder.
// Fetching: AppendBatches verifies stored blocks and encodes their records as batches, cut at record boundaries; Compressor
// also compresses or decompresses them (recoding.go). A packed append keeps the compressed body of its batch (keep.go) and is sent with a
// new batch header (verbatim.go).
//
// If the CPU supports them, assembly kernels convert runs of ordinary records in both directions (kernel.go), and a block of
// large records is verified while it is copied. Without them, the Go code produces the same bytes and errors.
//
// Uncompressed batches allocate nothing in either direction. No allocation is ever sized by a count or length that a batch
// merely claims.
//
// Assembly cannot be preempted, so a call takes at most perf.KernelBytesMax. The assembly reports no errors: it stops, and Go code
// handles that record. A block may be encoded before its checksum is verified, but is never sent before.
package recordbatch
