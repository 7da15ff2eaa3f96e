package objstore

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// overLink returns a store whose server reads and writes 1 KiB per interval on synctest's fake clock. Every object consists of
// the given number of zeros.
func overLink(t *testing.T, interval time.Duration, size int) *S3 {
	s, err := NewS3(S3Options{Endpoint: "http://127.0.0.1", Region: "us-east-1", Bucket: "logs", Key: Key{ID: "id", Secret: "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	s.transport.connections.DisableKeepAlives = true
	s.transport.connections.DialContext = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go serveSlowly(t.Context(), server, interval, size)
		return client, nil
	}
	return s
}

func serveSlowly(ctx context.Context, conn net.Conn, interval time.Duration, size int) {
	defer conn.Close()
	pace := func(dst io.Writer, src io.Reader) {
		for err := error(nil); err == nil; {
			select {
			case <-time.After(interval):
				_, err = io.CopyN(dst, src, 1<<10)
			case <-ctx.Done():
				return
			}
		}
	}
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	const common = "Last-Modified: Mon, 02 Jan 2006 15:04:05 GMT\r\nContent-Length: %d\r\n\r\n"
	if r.Method == http.MethodPut {
		sum := md5.New()
		pace(sum, r.Body)
		fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nETag: %x\r\n"+common, sum.Sum(nil), 0)
		return
	}
	fmt.Fprintf(conn, "HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 0-%d/%d\r\n"+common, size-1, size, size)
	pace(conn, bytes.NewReader(make([]byte, size)))
}

func TestO58TransferEndsOnlyIfItStalls(t *testing.T) {
	const size = 1 << 20
	f := func(interval time.Duration, stalls bool) {
		synctest.Test(t, func(t *testing.T) {
			s := overLink(t, interval, size)
			_, get := s.GetRange(t.Context(), "a", 0, make([]byte, size))
			for _, err := range []error{get, PutBytes(t.Context(), s, "a", make([]byte, size))} {
				stalled := errors.Is(err, ErrUnavailable) && strings.Contains(err.Error(), "no progress")
				if stalled != stalls || !stalls && err != nil {
					t.Errorf("a KiB each %v: %v", interval, err)
				}
			}
		})
	}
	f(200*time.Millisecond, false)
	f(10*time.Second, true)
	f(time.Hour, true)
}
