package netio

import (
	"errors"
	"io"
	"sync"
	"syscall"
	"time"
)

const (
	recordHandshake = 22

	alertProtocolVersion = "\x15\x03\x03\x00\x02\x02\x46" // makes clients give up immediately
	alertInternalError   = "\x15\x03\x03\x00\x02\x02\x50" // Kafka's answer to plaintext, which clients recognize

	failuresLoggedMax = 20 // per minute
)

var (
	errTLSClient = errors.New("a TLS client connected to a plaintext listener: turn TLS off in the client " +
		"(security.protocol), or use a TLS listener's port")
	errPlaintextClient = errors.New("a plaintext client connected to a TLS listener: turn TLS on in the client " +
		"(security.protocol=SSL or SASL_SSL)")
)

// isClientHello reports whether a stream begins with a TLS ClientHello.
func isClientHello(b []byte) bool {
	return len(b) > recordHeadBytes && b[0] == recordHandshake && b[1] == 3 && b[2] <= 4 && b[recordHeadBytes] == 1
}

// failTLS closes a connection on which TLS could not be set up. It sends the client an alert if one applies, and logs the reason.
// A peer that merely left or reset the connection is not logged.
func (c *Conn) failTLS(err error) {
	l := c.loop
	if _, fromKernel := err.(syscall.Errno); fromKernel || err == io.EOF {
		l.close(c, CausePeer) // health checks end like this
		return
	}

	switch err {
	case errTLSClient:
		_, _ = c.socket.writeKernel([]byte(alertProtocolVersion))
	case errPlaintextClient:
		_, _ = c.socket.writeKernel([]byte(alertInternalError))
	}
	_, _ = c.socket.readKernel(l.chunk) // unread input would turn the close into a reset

	reason := err.Error()
	reason = reason[:min(len(reason), 300)] // it may quote the client
	if IsAlert(err, AlertBadRecordMAC) {    // OpenSSL sends its alert unencrypted, where TLS 1.3 expects encryption
		reason += " (usually a client that does not trust the certificate: give it the authority, ca.pem)"
	}
	if l.server.tlsFailures.isNew(c.listener.Name+reason, l.now()) {
		l.server.options.Logger.Warn("TLS handshake failed", "listener", c.listener.Name, "remote", c.RemoteAddress(), "err", reason)
	}
	l.close(c, CauseTLS)
}

// failureLog lets each distinct failure be logged once a minute.
type failureLog struct {
	mu    sync.Mutex
	since time.Time
	seen  map[string]bool
}

// isNew reports whether to log a failure, and notes it. After failuresLoggedMax distinct ones it is false for the rest of the
// minute.
func (f *failureLog) isNew(key string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.since) >= time.Minute {
		f.since = now
		f.seen = map[string]bool{}
	}
	if f.seen[key] || len(f.seen) == failuresLoggedMax {
		return false
	}
	f.seen[key] = true
	return true
}
