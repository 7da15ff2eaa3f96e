package recordbatch

import "millrace/engine/model"

// Constants for the assembly code.
//
//lint:file-ignore U1000 the assembly reads them
const (
	markTimestamp = model.MetaTimestamp
	markKey       = model.MetaKey
	markHeaders   = model.MetaHeaders
	// nextBlock is how far encodeVector prefetches. The next block then arrives from memory while this one is encoded.
	nextBlock = model.BlockPayloadTarget
)

// encodeVector converts stored records to Kafka's record format. It may overwrite any byte of dst.
//
//go:noescape
func encodeVector(r *encodeRun, dst, src []byte) (written, read int)

// decodeVector checks records of a batch and converts them to stored ones. It may change any byte of dst.
//
//go:noescape
func decodeVector(r *decodeRun, dst, src []byte) (written, read int)
