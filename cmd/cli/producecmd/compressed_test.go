package producecmd

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCompressedInputIsRefusedUnlessRaw(t *testing.T) {
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write([]byte("one\ntwo\n"))
	w.Close()

	f := func(text string, raw bool, refusal string) {
		t.Helper()
		in := &input{flags: &produceFlags{raw: raw}, template: &template{partition: -1}, limits: &topicLimits{batchBytes: 1000}}
		var values []string
		err := in.each(t.Context(), iotest.OneByteReader(strings.NewReader(text)), func(r *kgo.Record) { values = append(values, string(r.Value)) })
		if refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal) || len(values) > 0) {
			t.Errorf("%q: %d records and %v, want none and an error that names %s", text, len(values), err, refusal)
		}
		if refusal == "" && (err != nil || strings.Join(values, "\n") != text) {
			t.Errorf("%q became %q: %v", text, values, err)
		}
	}
	f(zipped.String(), false, "`zcat FILE`")
	f(zipped.String(), true, "")
	f("\x28\xb5\x2f\xfd\x00", false, "`zstdcat FILE`")
	for _, text := range []string{"", "(", "PK\n12", "BZh9 is text"} {
		f(text, false, "")
	}
}
