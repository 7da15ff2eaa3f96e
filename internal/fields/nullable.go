package fields

import "encoding/binary"

// AppendNullable appends b with a 4-byte little-endian prefix that holds its length plus one, or 0 for nil.
func AppendNullable(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0, 0, 0, 0)
	}
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(b)+1)), b...)
}

// CutNullable splits what AppendNullable wrote from the start of b. rest is nil if b is too short.
func CutNullable(b []byte) (field, rest []byte) {
	if len(b) < 4 {
		return nil, nil
	}
	switch end := 3 + uint64(binary.LittleEndian.Uint32(b)); {
	case end == 3:
		return nil, b[4:]
	case end <= uint64(len(b)):
		return b[4:end], b[end:]
	}
	return nil, nil
}
