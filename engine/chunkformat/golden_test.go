package chunkformat

import (
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var add = flag.Bool("add", false, "write the golden files that are missing")

// A golden file has the size, the end offset and the SHA-256 of some appends, and then their stored form. It is never written again: the
// encoder may change, but what it once stored must decode for ever.
func TestGoldenChunks(t *testing.T) {
	for name, generate := range map[string]func(g *generator) []byte{
		"testdata/mixed-streams.hex": func(g *generator) []byte { return g.mixed(40) },
		// Its zstd frames are not the library's.
		"testdata/lines-streams.hex": func(g *generator) []byte {
			return g.steady(40_000, 20, func() (key, value []byte) { return nil, g.logLine() })
		},
		"testdata/fields-streams.hex": func(g *generator) []byte {
			return g.steady(150_000, 20, func() (key, value []byte) {
				key = fmt.Append(nil, "user-", g.IntN(40))
				kind := g.IntN(5)
				return key, fmt.Appendf(nil, `{"v":1,"at":%d,"user":"%s","n":%d,"kind":%d,"name":"kind %d","sign":%d}`,
					g.now, key, g.IntN(400), kind, kind, g.now/30%2)
			})
		},
	} {
		text, err := os.ReadFile(name)
		if os.IsNotExist(err) && *add {
			appends := generate(newGenerator(5))
			text = fmt.Appendf(nil, "%d %d %x\n", len(appends), describe(appends, Streams).End, sha256.Sum256(appends))
			for line := range slices.Chunk(roundTrip(t, new(Encoder), appends, true), 64) {
				text = append(hex.AppendEncode(text, line), '\n')
			}
			err = os.WriteFile(name, text, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}

		c := Chunk{Method: Streams}
		var want string
		first, rest, _ := strings.Cut(string(text), "\n")
		_, _ = fmt.Sscan(first, &c.Bytes, &c.End, &want)
		stored, _ := hex.DecodeString(strings.ReplaceAll(rest, "\n", ""))
		appends, err := decoder.Decode(nil, stored, c, identity)
		if got := fmt.Sprintf("%x", sha256.Sum256(appends)); err != nil || got != want {
			t.Errorf("%s decodes to %d bytes with the hash %s: %v", name, len(appends), got, err)
		}
	}
}
