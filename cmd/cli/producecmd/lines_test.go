package producecmd

import (
	"io"
	"reflect"
	"strings"
	"testing"
)

func TestLineReader(t *testing.T) {
	f := func(in, separator string, want ...string) {
		t.Helper()
		r := newLineReader(strings.NewReader(in), separator)
		var got []string
		for {
			record, err := r.Read()
			if err != nil {
				if err != io.EOF {
					got = append(got, err.Error())
				}
				break
			}
			if separator != "" {
				got = append(got, string(record.Key)+"|"+string(record.Value))
				continue
			}
			got = append(got, string(record.Value))
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q gives %q, want %q", in, got, want)
		}
	}
	f("", "")
	f("a\nb", "", "a", "b")
	f("a\r\n\nb\n", "", "a", "", "b")
	f("k:v:w\n:x\ny:\n", ":", "k|v:w", "|x", "y|")
	f("k=v\nnone\n", "=", "k|v", `input line 2 has no key separator "="`)
	long := strings.Repeat("x", 1<<19)
	f(long+"\n"+long, "", long, long)
}
