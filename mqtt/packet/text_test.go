package packet

import (
	"bytes"
	"testing"
)

func TestEveryByteOfATextIsChecked(t *testing.T) {
	for at := range 20 {
		for c := range 256 {
			text := bytes.Repeat([]byte("~ "), 10)
			text[at] = byte(c)
			if IsText(text) != (c >= ' ' && c <= '~') {
				t.Errorf("%q: %v", text, IsText(text))
			}
		}
		if text := append(bytes.Repeat([]byte("a"), at), "ä and more"...); !IsText(text) {
			t.Errorf("%q is refused", text)
		}
	}
}
