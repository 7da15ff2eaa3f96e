package serdes

import (
	"encoding/json"
	"strings"
	"testing"
)

const (
	noon  = "\x00\x00\x01\x9b\x79\x6d\xd6\x00" // 2026-01-01T12:00:00Z
	later = "\x00\x00\x01\x9b\x79\x6d\xdb\xdc" // 1.5 s later
	seven = "\x00\x00\x00\x00\x00\x00\x00\x07"
	id    = "\x12\x3e\x45\x67\xe8\x9b\x42\xd3\xa4\x56\x42\x66\x14\x17\x40\x00"
)

func schemaOne(raw []byte) []byte {
	if string(raw) == "\x00\x00\x00\x00\x01\x02" {
		return []byte(`{"id":1}`)
	}
	return nil
}

func outcome(name string, key bool, raw string) string {
	f, err := Parse(name, key)
	if err != nil {
		return err.Error()
	}
	switch v, err := f.Decode([]byte(raw), schemaOne); {
	case err != nil:
		return err.Error()
	case v == nil:
		return "as it is"
	default:
		return v.Format + " " + string(v.JSON())
	}
}

func TestGuess(t *testing.T) {
	f := func(raw, want string) {
		t.Helper()
		if got := outcome(Auto, true, raw); got != want {
			t.Errorf("%q: got %s, want %s", raw, got, want)
		}
	}
	for _, raw := range []string{"", "Oslo", "order-17", "a\tb\n", "Zoë", "sixteen letters!", "\xff\xfe", strings.Repeat("\xff", 16)} {
		f(raw, "as it is")
	}
	f(seven, "long 7")
	f(noon, "long 1767268800000")
	f("\xff\xff\xff\xff\xff\xff\xff\xfe", "long -2")
	f("\x18\x00\x00\x00\x00\x00\x00\x01", "long 1729382256910270465")
	f("\x00\x00\x01\x00", "int 256")
	f("\xff\xff\xff\xff", "int -1")
	f("\x40\x35\x80\x00\x00\x00\x00\x00", "double 21.5")
	f("\xbf\xb9\x99\x99\x99\x99\x99\x9a", "double -0.1")
	f(id, `uuid "123e4567-e89b-42d3-a456-426614174000"`)
	f("anna"+noon, `time-window:string {"key":"anna","start":"2026-01-01T12:00:00Z"}`)
	f(seven+noon, `time-window:long {"key":7,"start":"2026-01-01T12:00:00Z"}`)
	f("\x00\x00\x00\x00\x01\x02"+noon, `time-window:auto {"key":{"id":1},"start":"2026-01-01T12:00:00Z"}`)
	f("anna"+noon+"\x00\x00\x00\x00", `window-store:string {"key":"anna","start":"2026-01-01T12:00:00Z"}`)
	f("anna"+noon+"\x00\x00\x00\x03", `window-store:string {"key":"anna","start":"2026-01-01T12:00:00Z","sequence":3}`)
	f("anna"+later+noon, `session-window:string {"key":"anna","start":"2026-01-01T12:00:00Z","end":"2026-01-01T12:00:01.5Z"}`)
	f("\xff"+noon, "as it is")
	if got := outcome(Auto, false, "anna"+noon); got != "as it is" {
		t.Errorf("a value is taken for %s", got)
	}
}

func TestNamedFormats(t *testing.T) {
	f := func(name, raw, want string) {
		t.Helper()
		if got := outcome(name, true, raw); !strings.HasPrefix(got, want) {
			t.Errorf("%s of %q: got %s, want %s", name, raw, got, want)
		}
	}
	f("string", seven, "as it is")
	f("Integer", "Oslo", "int 1332964463")
	f("short", "\xff\xfe", "short -2")
	f("float", "\x3d\xcc\xcc\xcd", "float 0.1")
	f("double", "\x7f\xf8\x00\x00\x00\x00\x00\x00", `double "NaN"`)
	f("double", seven, "double 3.5e-323")
	f("uuid", "123e4567-e89b-42d3-a456-426614174000", `uuid "123e4567-e89b-42d3-a456-426614174000"`)
	f("hex", "\x00\xff", `hex "00ff"`)
	f("time-window", "\xff"+seven, `time-window:hex {"key":"ff","start":"1970-01-01T00:00:00.007Z"}`)
	f("time-window:int", "Oslo"+noon, `time-window:int {"key":1332964463,`)
	f("long", "Oslo", "it has 4 bytes, and the format long has 8")
	f("session-window", seven, "it has 8 bytes, and the format session-window has at least 16")
	f("time-window:long", "Oslo"+noon, "the key within the window: it has 4 bytes")
	for _, name := range []string{"", "avro", "long:int", "time-window:", "time-window:time-window"} {
		f(name, "", `"`+name+`" is not one of auto, string`)
	}
	if got := outcome("time-window", false, ""); !strings.HasSuffix(got, "uuid, hex") {
		t.Errorf("a window for values: %s", got)
	}
}

func FuzzValuesAreJSON(f *testing.F) {
	f.Add([]byte("\"\xff" + later + noon))
	f.Add([]byte(seven))
	f.Fuzz(func(t *testing.T, raw []byte) {
		for _, name := range append(plainNames(), "time-window", "window-store:double", "session-window:string") {
			format, _ := Parse(name, true)
			if v, _ := format.Decode(raw, schemaOne); v != nil && !json.Valid(v.JSON()) {
				t.Errorf("%s of %q: %s", name, raw, v.JSON())
			}
		}
	})
}
