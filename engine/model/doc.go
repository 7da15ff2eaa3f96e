// Package model defines the protocol-neutral contents of a log: topic ids, appends, blocks and records, and their encoding on
// disk (docs/contributing/format.md). It is pure: no files, no goroutines, no clock.
//
// An append is the stored form of one producer batch. On disk it is a header frame with its own checksum (AppendHeader),
// followed by blocks, each with a checksum over whole records (BlockHeader):
//
//	append  = header frame | { block }
//	block   = block header | record { record }
//	record  = offset u64 | total_len u32 | metadata_len u32 | metadata | protocol_data_len u32 |
//	          protocol_data | data_len u32 | data
//
// A packed append has a compressed body in place of the blocks.
//
// Integers of fixed width are big-endian. Checksums are CRC-32C seeded with the shard's identity, so that
// bytes of another shard never verify.
//
// Builder writes an append and ScanAppend checks a whole one. AppendHeader.Parse, BlockHeader.Verify and
// ParseRecord read one step by step. The parsers accept arbitrary input, never read past its end, and allocate only for error
// messages.
package model
