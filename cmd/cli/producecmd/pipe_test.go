package producecmd

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// feedPipe writes the parts into a pipe, a second apart, and returns how many records are sent.
func feedPipe(t *testing.T, flags produceFlags, parts ...string) (sent int, err error) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		go func() {
			defer w.Close()
			for i, part := range parts {
				time.Sleep(time.Duration(min(i, 1)) * time.Second)
				io.WriteString(w, part)
			}
		}()
		in := &input{in: r, flags: &flags, template: &template{partition: -1}, limits: &topicLimits{batchBytes: 1000}}
		err = in.feed(t.Context(), func(*kgo.Record) { sent++ })
		r.Close()
		time.Sleep(time.Minute) // for the writer to end
	})
	return sent, err
}

func TestPipeIsCheckedBeforeItIsWritten(t *testing.T) {
	f := func(want int, fault string, parts ...string) {
		t.Helper()
		if sent, err := feedPipe(t, produceFlags{keySeparator: ":"}, parts...); sent != want || !strings.Contains(fmt.Sprint(err), fault) {
			t.Errorf("%d records, %v; want %d and %q", sent, err, want, fault)
		}
	}
	f(0, "line 100002", strings.Repeat("k:v\n", 100_001)+"bad")
	f(0, "line 2", "k:v\nbad\n", "k:v\n")
	f(1, "line 2", "k:v\n", "bad\n")
}

func TestPipeMayPauseAtAnyByte(t *testing.T) {
	for text, flags := range map[string]produceFlags{
		"\ufeffä:1\r\n\r\nb:2":                        {keySeparator: ":"},
		"\xff\xfea\x00:\x00\n\x00b\x00:\x00":          {keySeparator: ":"},
		"a\nb\nc\nd\n\n":                              {skip: 2},
		`[{"value":"ä"}, {"value":null}]`:             {format: "json"},
		`{"value":"a"} {"value":"b","timestamp":123}`: {format: "json"},
	} {
		for i := range len(text) {
			if sent, err := feedPipe(t, flags, text[:i], text[i:]); sent != 2 || err != nil {
				t.Errorf("%q, then %q: %d records, %v", text[:i], text[i:], sent, err)
			}
		}
	}
}
