package peer

import (
	"bufio"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// Invariants of an encrypted link:
//
//   - A certificate is valid for one node on one link, because its name holds the node id and a hash of the handshake.
//   - TLS records reach the socket in the order in which they were encrypted, since their sequence numbers are implicit.
//   - After the TLS handshake, crypto/tls writes only to a buffer. The socket is written under Conn.sending.

// authority is the cluster's certificate authority. Its key is derived from the cluster secret, so every node has it
// before it joins, and there is nothing to store, distribute or renew. Each certificate is issued for a single link, so
// certificates never expire and nodes do not need a correct clock.
type authority struct {
	key         ed25519.PrivateKey
	certificate *x509.Certificate
	pool        *x509.CertPool
}

func newAuthority(secret []byte) (*authority, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "millrace cluster authority", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	a := &authority{key: ed25519.NewKeyFromSeed(seed), pool: x509.NewCertPool()}

	template := neverExpiring("millrace cluster authority")
	template.IsCA = true
	template.KeyUsage = x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	if err != nil {
		return nil, err
	}

	a.certificate, err = x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	a.pool.AddCert(a.certificate)
	return a, nil
}

// neverExpiring returns the template of a certificate that is valid at any time.
func neverExpiring(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
}

// config returns one side's TLS settings for a link. Both certificates name their node and the transcript, so the session cannot be
// spliced onto the introductions of another link. The transcript is the greetings and introductions that precede TLS (handshake.go).
// crypto/tls checks only a server's name, so VerifyConnection checks the client's.
func (a *authority) config(own, remote Identity, transcript []byte) (*tls.Config, error) {
	name := func(of Identity) string {
		return fmt.Sprintf("node%d.%.24x.invalid", of.NodeID, sha256.Sum256(transcript))
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := neverExpiring(fmt.Sprint("node ", own.NodeID))
	template.DNSNames = []string{name(own)}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)

	return &tls.Config{
		Certificates:                []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		RootCAs:                     a.pool,
		ServerName:                  name(remote),
		ClientCAs:                   a.pool,
		ClientAuth:                  tls.RequireAndVerifyClientCert,
		VerifyConnection:            func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(name(remote)) },
		MinVersion:                  tls.VersionTLS13,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}, err
}

// startTLS encrypts the link, if the handshake agreed on that. side is tls.Client or tls.Server.
func (h *handshake) startTLS(side func(net.Conn, *tls.Config) *tls.Conn, own Identity) error {
	if !h.encrypts() {
		return nil
	}

	// The introductions have left only the secret that both sides know.
	authority, err := h.secrets[0].authority()
	if err != nil {
		return err
	}
	c := h.conn
	config, err := authority.config(own, c.remote, h.transcript)
	if err != nil {
		return err
	}

	// TLS reads through the old reader, which may already hold its first bytes. The handshake's own writes are not batched, since
	// nothing would flush them.
	transport := &batchingConn{Conn: c.socket, reader: bufio.NewReaderSize(c.reader, batchBytes)}
	session := side(transport, config)
	if err := session.Handshake(); err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}

	transport.batching = true
	c.reader = bufio.NewReaderSize(session, readAheadBytes)
	c.encrypter = &encrypter{session: session, transport: transport}
	return nil
}

const (
	recordBytes = 16 << 10
	batchBytes  = 8 * recordBytes // for one system call
	// Copying fewer than shortRecordBytes costs less than a record of their own does on both sides.
	shortRecordBytes = 2 << 10
)

// encrypter sends the parts of frames in TLS records. Conn.sending guards it.
type encrypter struct {
	session       *tls.Conn
	transport     *batchingConn
	pending       []byte // small parts and file ranges, gathered into full records
	bufferedBytes int    // plaintext bytes whose records are buffered in transport
	err           error  // the first error, after which nothing is sent
}

// add appends a part to the current frame. It may write to the socket, and flush reports any error.
func (e *encrypter) add(part Part) {
	if part.Length > 0 {
		e.addFile(part)
		return
	}
	if len(part.Bytes) < recordBytes {
		e.pending = append(e.pending, part.Bytes...)
		if len(e.pending) >= batchBytes {
			e.sendPending()
		}
		return
	}

	// A short record for what is pending costs less than a copy of the part. The part's own short tail joins what follows it.
	e.sendPending()
	end := len(part.Bytes)
	if tail := end % recordBytes; tail < shortRecordBytes {
		end -= tail
	}
	for piece := range slices.Chunk(part.Bytes[:end], batchBytes) {
		e.send(piece)
	}
	e.pending = append(e.pending, part.Bytes[end:]...)
}

// addFile reads a file range into pending, a batch at a time. sendfile cannot be used, since the bytes must be encrypted.
func (e *encrypter) addFile(part Part) {
	for part.Length > 0 && e.err == nil {
		e.pending, e.err = part.appendFromFile(e.pending, batchBytes-len(e.pending))
		if len(e.pending) == batchBytes {
			e.sendPending()
		}
	}
}

// flush ends a frame and returns the first error so far.
func (e *encrypter) flush() error {
	e.sendPending()
	e.write()
	return e.err
}

func (e *encrypter) sendPending() {
	e.send(e.pending)
	e.pending = e.pending[:0]
}

// send encrypts b, and writes once there is a batch.
func (e *encrypter) send(b []byte) {
	if len(b) > 0 && e.err == nil {
		_, e.err = e.session.Write(b)
	}
	e.bufferedBytes += len(b)
	if e.bufferedBytes >= batchBytes {
		e.write()
	}
}

// write sends the buffered records in one system call.
func (e *encrypter) write() {
	if e.bufferedBytes > 0 && e.err == nil {
		_, e.err = e.transport.Conn.Write(e.transport.take())
	}
	e.bufferedBytes = 0
}

// seal encrypts b and appends the TLS records to dst instead of sending them. b may lie in dst's spare capacity. TrySend uses it,
// since it must not block on the socket.
func (e *encrypter) seal(dst, b []byte) (_ []byte, ok bool) {
	if e.err == nil {
		_, e.err = e.session.Write(b)
	}
	return append(dst, e.transport.take()...), e.err == nil
}

// batchingConn is the socket below crypto/tls, which would otherwise make a system call for each record, in both directions.
type batchingConn struct {
	net.Conn
	reader   io.Reader // may have read ahead of the introductions
	batching bool      // set after the handshake
	spare    []byte

	mu      sync.Mutex // needed because receiving can write alerts
	records []byte
}

func (b *batchingConn) Read(p []byte) (int, error) { return b.reader.Read(p) }

func (b *batchingConn) Write(p []byte) (int, error) {
	if !b.batching {
		return b.Conn.Write(p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.records = append(b.records, p...)
	return len(p), nil
}

// take returns the records that were written. They are valid until the next call.
func (b *batchingConn) take() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.records, b.spare = b.spare[:0], b.records
	return b.spare
}
