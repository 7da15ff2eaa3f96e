package objstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"
)

const (
	connectTimeout = 10 * time.Second
	// A request is aborted if it takes stallTimeout to transfer the next progressBytes, in either direction. So a slow link
	// merely takes longer, and a server that trickles data cannot hold a request for days.
	stallTimeout  = 30 * time.Second
	progressBytes = 16 << 10
	// unsentBytesMax keeps the kernel from buffering megabytes of an upload at once, because draining them slowly would look
	// like a stall.
	unsentBytesMax  = 128 << 10
	tcpNotSentLowat = 25 // TCP_NOTSENT_LOWAT
	refusalBytesMax = 64 << 10
)

// transport carries the client library's requests. It aborts those that stall, and passes on only replies with the expected
// success status. The library would accept any 2xx, and invents S3 error codes for replies that have none.
type transport struct {
	connections *http.Transport
}

func newTransport(o S3Options) (*transport, error) {
	dialer := &net.Dialer{Timeout: connectTimeout, Control: boundUnsentBytes}
	connections := &http.Transport{
		Proxy: o.Proxy, DialContext: dialer.DialContext, TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout: 15 * time.Second, MaxIdleConnsPerHost: 64,
		DisableCompression: true, WriteBufferSize: 64 << 10, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
	}
	if o.CAFile != "" {
		text, err := os.ReadFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read the store's certificate authority: %w", err)
		}
		connections.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !connections.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s holds no certificate in PEM format", o.CAFile)
		}
	}
	return &transport{connections}, nil
}

func boundUnsentBytes(_, _ string, conn syscall.RawConn) error {
	return conn.Control(func(fd uintptr) {
		// If a sandbox lacks the option, progress is just seen in larger steps.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpNotSentLowat, unsentBytesMax)
	})
}

// RoundTrip implements http.RoundTripper. An unsuccessful reply is returned as a *refusal error.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	reply, err := t.send(request)
	if err != nil {
		return nil, err
	}
	if !succeeded(request, reply.StatusCode) {
		defer reply.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(reply.Body, refusalBytesMax)) // A truncated body does not parse as an S3 error.
		return nil, parseRefusal(reply, text)
	}
	if l, ok := request.Context().Value(listingKey{}).(*listing); ok && request.URL.Query().Has("list-type") {
		if err := l.check(reply); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

func succeeded(request *http.Request, status int) bool {
	if request.Method == http.MethodDelete {
		return status == http.StatusNoContent
	}
	return status == http.StatusOK || status == http.StatusPartialContent && request.Header.Get("Range") != ""
}

// send watches the progress of a request until the body of its reply is closed.
func (t *transport) send(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	watchdog := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("timeout: no progress for %v", stallTimeout)) })
	progressed := func() { watchdog.Reset(stallTimeout) }
	end := func() {
		watchdog.Stop()
		cancel(nil)
	}
	request = request.WithContext(ctx)
	if request.Body != nil {
		request.Body = &watchedBody{body: request.Body, progressed: progressed, closed: progressed}
	}
	reply, err := t.connections.RoundTrip(request)
	if err != nil {
		end()
		return nil, err
	}
	progressed()
	reply.Body = &watchedBody{body: reply.Body, progressed: progressed, closed: end}
	return reply, nil
}

// watchedBody calls progressed each time that another progressBytes have been read.
type watchedBody struct {
	body               io.ReadCloser
	progressed, closed func()
	unreported         int
}

func (b *watchedBody) Read(dst []byte) (int, error) {
	n, err := b.body.Read(dst)
	b.unreported += n
	if b.unreported >= progressBytes {
		b.unreported = 0
		b.progressed()
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.closed()
	return b.body.Close()
}
