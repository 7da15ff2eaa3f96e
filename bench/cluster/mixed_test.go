package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/wire"
)

func linesFile(t *testing.T, count int) (path string, values []byte) {
	var text []byte
	for i := range count {
		text = fmt.Appendf(text, "line %07d of a log\n", i)
	}
	path = filepath.Join(t.TempDir(), "sample.log")
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return path, bytes.ReplaceAll(text, []byte("\n"), nil)
}

func TestMixedClassesSendTheGivenRecordsCompressed(t *testing.T) {
	path, values := linesFile(t, 110_000)
	o, err := parse([]string{"-records", path})
	if err != nil {
		t.Fatal(err)
	}

	for _, class := range mixedClasses() {
		batch, err := class.batch(o.sample)
		if err != nil {
			t.Fatal(err)
		}
		codec := kgo.CodecLz4
		if class.expansion > 0 {
			codec = kgo.CodecZstd
		}
		header, body, _, err := wire.ParseBatch(batch)
		if err != nil || header.Codec != int8(codec) {
			t.Fatalf("%s: %+v, %v", class.name, header, err)
		}

		plain, err := kgo.DefaultDecompressor().Decompress(body, codec)
		var sent []byte
		for records := wire.NewRecords(plain); err == nil && records.Rest() > 0; {
			var value []byte
			_, value, err = records.Next()
			sent = append(sent, value...)
		}
		if err != nil || !bytes.Equal(sent, values[:class.records*recordBytes]) {
			t.Errorf("%s sends %d bytes that are not the file's first: %v", class.name, len(sent), err)
		}
	}
}

func TestTooFewRecordsAreRefused(t *testing.T) {
	path, _ := linesFile(t, 10)
	if _, err := parse([]string{"-records", path}); err == nil || !strings.Contains(err.Error(), "its values have 210 bytes") {
		t.Error(err)
	}
}
