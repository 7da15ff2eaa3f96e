package producecmd

import (
	"bufio"
	"fmt"
)

// compressedFormats are the files in which logs are usually kept. No text begins as one of them does.
var compressedFormats = [...]struct{ name, magic, command string }{
	{"gzip", "\x1f\x8b\x08", "zcat"},
	{"zstd", "\x28\xb5\x2f\xfd", "zstdcat"},
	{"xz", "\xfd7zXZ\x00", "xzcat"},
	{"lz4", "\x04\x22\x4d\x18", "lz4cat"},
	{"bzip2", "BZh91AY&SY", "bzcat"},
	{"zip", "PK\x03\x04", "unzip -p"},
}

// refuseCompressed returns an error if the input is a compressed file, whose lines would be binary pieces.
func refuseCompressed(in *bufio.Reader) error {
	for _, f := range compressedFormats {
		if begins(in, f.magic) {
			return fmt.Errorf("the input is compressed with %s: pipe it through `%s FILE`, or give --raw to store its bytes", f.name, f.command)
		}
	}
	return nil
}

// begins waits for no more bytes than decide the answer, since the input may be typed.
func begins(in *bufio.Reader, prefix string) bool {
	for n := 1; n <= len(prefix); n++ {
		if head, _ := in.Peek(n); string(head) != prefix[:n] {
			return false
		}
	}
	return true
}
