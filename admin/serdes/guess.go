package serdes

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode"
	"unicode/utf8"
)

// A guessed window lies between the years 2000 and 2100, which random bytes do once in six million times.
const windowFromMs, windowToMs = 946_684_800_000, 4_102_444_800_000

// guess leaves readable text alone. It cannot pass for a window either, whose time begins with zeros.
func guess(raw []byte, key bool, bySchema BySchema) *Value {
	if key {
		for _, name := range windowNames() {
			w, err := splitWindow(name, raw)
			if err != nil || len(w.key) == 0 || w.start < windowFromMs || w.end < w.start || w.end >= windowToMs || w.sequence < 0 {
				continue
			}
			if inner := guessInner(w.key, bySchema); inner != nil {
				return w.value(name, inner)
			}
		}
	}
	name := ""
	switch len(raw) {
	case 4:
		name = integer
	case 8:
		// Longs below 2^53 would be doubles that nobody writes: subnormal, tiny or NaN. Larger ids, as of Snowflake, are tiny too.
		name = long
		if size := math.Abs(math.Float64frombits(binary.BigEndian.Uint64(raw))); size >= 1e-12 && size < 1e18 {
			name = double
		}
	case 16:
		if version, variant := raw[6]>>4, raw[8]>>6; version >= 1 && version <= 8 && variant == 2 {
			name = uuid
		}
	}
	if name == "" || printable(raw) {
		return nil
	}
	v, _ := decodePlain(name, raw) // The length fits.
	return v
}

func guessInner(raw []byte, bySchema BySchema) *Value {
	if printable(raw) {
		return &Value{Format: text, Text: string(raw), quoted: true}
	}
	if object := bySchema(raw); object != nil {
		return &Value{Format: Auto, Text: string(object)}
	}
	return guess(raw, false, nil)
}

func printable(raw []byte) bool {
	control := func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }
	return utf8.Valid(raw) && !bytes.ContainsFunc(raw, control)
}
