package packed

import "github.com/klauspost/compress/gzip"

// unpackGzip decompresses one or more gzip members. Trailing bytes that do not begin another member are ignored, as in Java.
func unpackGzip(u *Unpacker, src []byte) error {
	if u.gzip == nil {
		u.gzip = new(gzip.Reader)
	}
	u.source.Reset(src)
	if err := u.gzip.Reset(&u.source); err != nil {
		return err
	}
	for {
		u.gzip.Multistream(false)
		if err := u.readAll(u.gzip); err != nil {
			return err
		}
		u.markIf(u.source.Len() > 0, Unusual)
		if u.source.Len() == 0 || u.gzip.Reset(&u.source) != nil {
			return nil
		}
	}
}

type gzipWriter struct{ *gzip.Writer }

func newGzipWriter(level int) (writer, error) {
	w, err := gzip.NewWriterLevel(nil, level)
	return gzipWriter{w}, err
}

func (w gzipWriter) begin(out *appender, _ int) { w.Reset(out) }
