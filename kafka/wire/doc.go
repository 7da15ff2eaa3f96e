// Package wire reads and writes the primitive types of the Kafka protocol, in both the classic and the flexible (KIP-482)
// encoding. Reading is in place and does not allocate; writing appends to the caller's slice.
package wire
