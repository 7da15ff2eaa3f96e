package wire

import "encoding/binary"

// AppendInt16 writes an INT16.
func AppendInt16(b []byte, v int16) []byte { return binary.BigEndian.AppendUint16(b, uint16(v)) }

// AppendInt32 writes an INT32.
func AppendInt32(b []byte, v int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(v)) }

// AppendInt64 writes an INT64.
func AppendInt64(b []byte, v int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(v)) }

// AppendArrayLength writes the length prefix of an array of n elements.
func AppendArrayLength(b []byte, n int, flexible bool) []byte {
	if flexible {
		return binary.AppendUvarint(b, uint64(n)+1)
	}
	return AppendInt32(b, int32(n))
}

// AppendString writes a string that is not null.
func AppendString[T string | []byte](b []byte, s T, flexible bool) []byte {
	if flexible {
		b = binary.AppendUvarint(b, uint64(len(s))+1)
	} else {
		b = AppendInt16(b, int16(len(s)))
	}
	return append(b, s...)
}

// AppendNullString writes a null string.
func AppendNullString(b []byte, flexible bool) []byte {
	if flexible {
		return append(b, 0)
	}
	return AppendInt16(b, -1)
}

// AppendNoTags ends a struct of a flexible version.
func AppendNoTags(b []byte, flexible bool) []byte {
	if flexible {
		return append(b, 0)
	}
	return b
}
