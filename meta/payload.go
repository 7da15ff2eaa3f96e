package meta

import (
	"encoding/binary"
	"fmt"
)

// A log entry holds one proposal: version, machine number, proposal ID and command. The ID lets the proposing node find the
// waiting caller.
const (
	payloadVersion     = 1
	payloadHeaderBytes = 10
)

func appendPayload(dst []byte, machine uint8, id uint64, command []byte) []byte {
	dst = append(dst, payloadVersion)
	dst = append(dst, machine)
	dst = binary.BigEndian.AppendUint64(dst, id)
	return append(dst, command...)
}

func parsePayload(src []byte) (machine uint8, id uint64, command []byte, err error) {
	if len(src) < payloadHeaderBytes {
		return 0, 0, nil, fmt.Errorf("entry of %d bytes is too short", len(src))
	}
	if src[0] != payloadVersion {
		return 0, 0, nil, fmt.Errorf("entry version %d is unknown (this program knows %d): a newer program wrote it",
			src[0], payloadVersion)
	}

	machine = src[1]
	id = binary.BigEndian.Uint64(src[2:])
	command = src[payloadHeaderBytes:]
	return machine, id, command, nil
}
