// Package serdes shows keys and values that were written by Kafka's own serializers: big-endian numbers, UUIDs and the windowed
// keys of Kafka Streams. Such bytes do not name their format, so the caller names it or asks for a guess.
package serdes

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The names of the formats. A window's name may be followed by a colon and the format of the key within it.
const (
	Auto          = "auto"
	text          = "string"
	long          = "long"
	integer       = "int"
	short         = "short"
	double        = "double"
	float         = "float"
	uuid          = "uuid"
	hexadecimal   = "hex"
	timeWindow    = "time-window"
	sessionWindow = "session-window"
	windowStore   = "window-store"
)

func plainNames() []string {
	return []string{Auto, text, long, integer, short, double, float, uuid, hexadecimal}
}

// windowNames has the order in which windows are guessed: a session's key would also pass for that of a time window.
func windowNames() []string { return []string{sessionWindow, timeWindow, windowStore} }

// Format says how to show a key or a value. The zero value leaves it as it is.
type Format struct {
	name  string
	inner string // of the key within a window
	key   bool   // Only keys have windows.
}

// Guess returns the format Auto, for keys or for values.
func Guess(key bool) Format { return Format{name: Auto, key: key} }

// Parse returns the format of keys or of values that has this name.
func Parse(name string, key bool) (Format, error) {
	outer, inner, nested := strings.Cut(strings.ReplaceAll(strings.ToLower(name), "integer", integer), ":")
	if !nested {
		inner = Auto
	}
	if slices.Contains(plainNames(), outer) && !nested ||
		key && slices.Contains(windowNames(), outer) && slices.Contains(plainNames(), inner) {
		return Format{outer, inner, key}, nil
	}
	known := strings.Join(plainNames(), ", ")
	if key {
		known += ", or " + strings.Join(windowNames(), ", ") + " with an optional inner format, as in time-window:long"
	}
	return Format{}, fmt.Errorf("%q is not one of %s", name, known)
}

// Named reports whether the user has named the format, so that neither a schema nor a guess applies.
func (f Format) Named() bool { return f.name != "" && f.name != Auto }

// Value is a key or value for people to read.
type Value struct {
	Format string // as Parse takes it
	Text   string
	quoted bool // Text is not JSON.
}

// JSON returns the value as a JSON number, string or object.
func (v *Value) JSON() []byte {
	if !v.quoted {
		return []byte(v.Text)
	}
	quoted, _ := json.Marshal(v.Text) // A string always encodes.
	return quoted
}

// BySchema returns the JSON of bytes that name a schema, or nil. It serves the key within a window.
type BySchema func(raw []byte) []byte

// Decode returns nil for what is best shown as it is: null, a string, and bytes that fit no guess. It fails if the bytes cannot be
// of a named format.
func (f Format) Decode(raw []byte, bySchema BySchema) (*Value, error) {
	switch {
	case raw == nil, f.name == "", f.name == text:
		return nil, nil
	case f.name == Auto:
		return guess(raw, f.key, bySchema), nil
	case slices.Contains(windowNames(), f.name):
		return decodeWindow(f, raw, bySchema)
	}
	return decodePlain(f.name, raw)
}

func decodePlain(name string, raw []byte) (*Value, error) {
	v, be := &Value{Format: name}, binary.BigEndian
	switch n := len(raw); {
	case name == long && n == 8:
		v.Text = strconv.FormatInt(int64(be.Uint64(raw)), 10)
	case name == integer && n == 4:
		v.Text = strconv.Itoa(int(int32(be.Uint32(raw))))
	case name == short && n == 2:
		v.Text = strconv.Itoa(int(int16(be.Uint16(raw))))
	case name == double && n == 8:
		v.Text, v.quoted = floatText(math.Float64frombits(be.Uint64(raw)), 64)
	case name == float && n == 4:
		v.Text, v.quoted = floatText(float64(math.Float32frombits(be.Uint32(raw))), 32)
	case name == uuid && n == 16:
		v.Text, v.quoted = fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]), true
	case name == uuid && n == 36 && printable(raw), name == text: // Kafka's UUIDSerializer writes text.
		v.Text, v.quoted = string(raw), true
	case name == hexadecimal:
		v.Text, v.quoted = hex.EncodeToString(raw), true
	default:
		sizes := map[string]string{long: "8", integer: "4", short: "2", double: "8", float: "4", uuid: "16, or 36 of text"}
		return nil, fmt.Errorf("it has %d bytes, and the format %s has %s", n, name, sizes[name])
	}
	return v, nil
}

// floatText writes a number as JSON does. NaN and the infinities, which JSON lacks, get Java's names.
func floatText(f float64, bits int) (_ string, quoted bool) {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN", true
	case math.IsInf(f, 1):
		return "Infinity", true
	case math.IsInf(f, -1):
		return "-Infinity", true
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.FormatFloat(f, 'e', -1, bits), false
	}
	return strconv.FormatFloat(f, 'f', -1, bits), false
}
