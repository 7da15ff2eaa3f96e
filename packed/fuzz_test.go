package packed

import (
	"bytes"
	"testing"

	"github.com/klauspost/compress/snappy"

	"millrace/engine/model"
)

// FuzzSnappyFraming checks that arbitrary chunks neither cause a panic nor expand beyond the limit.
func FuzzSnappyFraming(f *testing.F) {
	f.Add(xerial(1, bytes.Repeat([]byte("abc"), 100), 64, true))
	f.Add(snappy.Encode(nil, bytes.Repeat([]byte("abc"), 100)))
	f.Add([]byte(xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, src []byte) {
		for _, b := range [][]byte{src, append([]byte(xerialMagic+"\x00\x00\x00\x01\x00\x00\x00\x01"), src...)} {
			if got, _, _ := new(Unpacker).Unpack(model.CodecSnappy, b, 1<<20); len(got) > 1<<20 {
				t.Fatal(len(got))
			}
		}
	})
}

// FuzzDecompress checks that no input makes a codec panic or exceed the limit.
func FuzzDecompress(f *testing.F) {
	raw := bytes.Repeat([]byte("some text that compresses well "), 300)
	for codec := model.CodecGzip; codec <= model.CodecZstd; codec++ {
		f.Add(uint8(codec), compressBody(f, codec, raw))
	}
	var u Unpacker
	f.Fuzz(func(t *testing.T, number uint8, src []byte) {
		codec := model.Codec(1 + number%4)
		got, _, err := u.Unpack(codec, src, 1<<20)
		if len(u.data()) > 1<<20 || codec == model.CodecLZ4 && len(got) > 300*len(src) {
			t.Fatal(len(u.data()), err)
		}
	})
}
