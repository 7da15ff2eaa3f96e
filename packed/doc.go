// Package packed holds the compression codecs and the record list that they compress: the body of a packed append, which
// is also the body of a Kafka batch (docs/contributing/format.md).
//
// Unpacker decompresses untrusted bytes within a memory limit, Packer compresses, ParseRecord reads the list, and Reader
// yields the neutral records of stored appends, packed or not. Each belongs to one goroutine at a time. Readers can share
// what they decompress through a Cache.
//
// A new codec is a number and name in engine/model, a file here, and a row in codec.go.
package packed
