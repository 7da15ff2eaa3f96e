package escape

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLabel(t *testing.T) {
	f := func(id, want string) {
		t.Helper()
		if got := Label(id); got != want {
			t.Errorf("Label(%q) = %s, want %s", id, got, want)
		}
	}
	unchanged := []string{"", "billing", `CORP\nick`, `CORP\user`, `my\x2dunit`, `a\\b\`, `größe "注文"`, "\ufffd", "a\u200db"}
	for _, ordinary := range unchanged {
		f(ordinary, ordinary)
	}
	f("g\xff", `g\xff`)
	f(`g\xff`, `g\x5cxff`)
	f("\x1b[2J\t\n\x7f", `\x1b[2J\x09\x0a\x7f`)
	f("\u009b\x9b\u202e\U000e0041", `\u009b\x9b\u202e\U000e0041`)
}

// Every id of up to four awkward pieces is printable and can be read back, so no two share a spelling.
func TestIDsRoundTrip(t *testing.T) {
	pieces := []string{`\`, "x", "5c", "ff", "u202e", "\xc2", "\x9b", "\n", "\u202e", "\U000e0041", "\ufffd"}
	var check func(id string, depth int)
	check = func(id string, depth int) {
		label := Label(id)
		if !utf8.ValidString(label) || strings.ContainsFunc(label, isControl) || ParseID(label) != id || Line(label) != label {
			t.Fatalf("%q has the label %q", id, label)
		}
		var encoded bytes.Buffer
		var decoded string
		json.NewEncoder(JSON(&encoded)).Encode(ID(id))
		err := json.Unmarshal(encoded.Bytes(), &decoded)
		if err != nil || ParseID(decoded) != id || Text(encoded.String()) != encoded.String() {
			t.Fatalf("%q has the JSON %q: %v", id, &encoded, err)
		}
		if depth > 0 {
			for _, piece := range pieces {
				check(id+piece, depth-1)
			}
		}
	}
	check("", 4)
}
