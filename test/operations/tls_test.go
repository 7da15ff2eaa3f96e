package operations

import (
	"bytes"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/certs/certstest"
	bt "millrace/test/brokertest"
)

// tlsBroker has a plaintext listener at Addr, and one named SSL.
type tlsBroker struct {
	*bt.Broker
	ca                *certstest.CA
	tlsAddr, keystore string
}

func startTLS(t *testing.T, more ...string) *tlsBroker {
	t.Helper()
	host, _, _ := net.SplitHostPort(bt.NewCluster(t, 1).Nodes[0].Addr) // an address that no other test uses
	ca := certstest.New(t)
	b := &tlsBroker{ca: ca, tlsAddr: host + ":21094", keystore: ca.Keystore(ca.Server())}
	settings := map[string]string{"listeners": "PLAINTEXT://" + host + ":21092,SSL://" + b.tlsAddr,
		"ssl.keystore.location": b.keystore, "ssl.truststore.location": ca.File, "millrace.tls.handshake.ms": "120000"}
	for _, setting := range more {
		name, value, _ := strings.Cut(setting, "=")
		settings[name] = value
	}
	b.Broker = bt.Start(t, settings)
	b.Addr = host + ":21092"
	return b
}

// showing returns a client config that presents its certificate even if the broker asks for another CA.
func (b *tlsBroker) showing(pair tls.Certificate) *tls.Config {
	config := b.ca.ClientConfig()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return config
}

func dialTLS(t *testing.T, address string, config *tls.Config) *bt.Conn {
	c := bt.Dial(t, address)
	c.NetConn = tls.Client(c.NetConn, config)
	return c
}

func wantAlert(t *testing.T, address string, config *tls.Config, alert string) {
	t.Helper()
	if _, err := dialTLS(t, address, config).ReadFrame(bt.Patience); !strings.Contains(fmt.Sprint(err), "remote error: tls: "+alert) {
		t.Errorf("got %v, want the alert %q", err, alert)
	}
}

func (b *tlsBroker) awaitLog(t *testing.T, words ...string) {
	t.Helper()
	bt.Eventually(t, fmt.Sprint("a log line with ", words), func() bool {
		return regexp.MustCompile(strings.Join(words, ".*")).MatchString(b.Log())
	})
}

func (b *tlsBroker) serves(t *testing.T, pair tls.Certificate) bool {
	c := dialTLS(t, b.tlsAddr, b.ca.ClientConfig())
	defer c.NetConn.Close()
	c.Alive()
	return c.NetConn.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(pair.Leaf)
}

func TestS23S24S25WrongProtocolIsTold(t *testing.T) {
	t.Parallel()
	b := startTLS(t)
	wantAlert(t, b.Addr, b.ca.ClientConfig(), "protocol version")
	b.awaitLog(t, "PLAINTEXT", "a TLS client connected to a plaintext listener")

	plain := bt.Dial(t, b.tlsAddr)
	plain.SendFrame(bt.Hex(t, bt.F2))
	if got, _ := io.ReadAll(plain.NetConn); fmt.Sprintf("%x", got) != "15030300020250" {
		t.Errorf("a plaintext client got %x", got)
	}
	b.awaitLog(t, "SSL", "a plaintext client connected to a TLS listener")

	for version := uint16(tls.VersionTLS10); version <= tls.VersionTLS13; version++ {
		config := b.ca.ClientConfig()
		config.MinVersion, config.MaxVersion = version, version
		if version < tls.VersionTLS12 {
			wantAlert(t, b.tlsAddr, config, "protocol version")
			continue
		}
		c, topic := dialTLS(t, b.tlsAddr, config), b.NewTopic(t, 1, nil)
		for i := range 12 { // a reader at the end gets replies that are spliced from the cache
			c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 300<<i)))
			if got := len(c.Records(topic, 0, 0)); got != i+1 {
				t.Fatalf("read %d of %d records", got, i+1)
			}
		}
	}
}

func TestS26S27ClientCertificates(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"required", "requested"} {
		b := startTLS(t, "listener.name.ssl.ssl.client.auth="+mode)
		dialTLS(t, b.tlsAddr, b.showing(b.ca.Client("alice"))).Alive()
		wantAlert(t, b.tlsAddr, b.showing(certstest.New(t).Client("alice")), "unknown certificate authority")
		wantAlert(t, b.tlsAddr, b.showing(b.ca.Issue(pkix.Name{CommonName: "alice"}, -time.Hour)), "expired certificate")
		if mode == "required" {
			wantAlert(t, b.tlsAddr, b.ca.ClientConfig(), "certificate required")
		} else {
			dialTLS(t, b.tlsAddr, b.ca.ClientConfig()).Alive()
		}
	}
}

func TestS29CertificateIsReplacedWhileClientsStay(t *testing.T) {
	t.Parallel()
	b := startTLS(t)
	old := dialTLS(t, b.tlsAddr, b.ca.ClientConfig())
	old.Alive()
	replace := func(pair tls.Certificate) {
		if err := os.Rename(b.ca.Keystore(pair), b.keystore); err != nil {
			t.Fatal(err)
		}
	}
	second := b.ca.Issue(pkix.Name{}, time.Hour, "localhost")
	replace(second)
	if testing.Short() {
		syscall.Kill(b.Pid, syscall.SIGHUP) // instead of waiting for the poll
	}
	b.awaitLog(t, "(?s)TLS certificate loaded", "TLS certificate loaded")
	if left := b.Broker.Metric(t, `millrace_tls_certificate_expires_seconds{listener="SSL"}`); left <= 0 || left > 3600 {
		t.Errorf("expires in %v s", left)
	}
	for reason, pair := range map[string]tls.Certificate{
		"does not match":  {Certificate: b.ca.Server().Certificate, PrivateKey: second.PrivateKey},
		"only valid from": b.ca.Issue(pkix.Name{}, -time.Hour, "localhost"),
	} {
		replace(pair)
		syscall.Kill(b.Pid, syscall.SIGHUP)
		b.awaitLog(t, "TLS settings are unusable", reason)
		if !b.serves(t, second) || b.Broker.Metric(t, `millrace_tls_reload_failing{listener="SSL"}`) != 1 {
			t.Errorf("%s: the previous certificate must stay, and the metric must tell", reason)
		}
	}
	old.Alive()
}

func TestKeystoreAsDynamicConfig(t *testing.T) {
	t.Parallel()
	const name = "listener.name.ssl.ssl.keystore.location"
	b := startTLS(t)
	c, next := bt.Dial(t, b.Addr), b.ca.Server()
	path := b.ca.Keystore(next)
	if c.AlterBroker("1", name, &b.ca.File) == 0 || c.AlterBroker("1", name, &path) != 0 {
		t.Fatal("only a usable keystore must be accepted")
	}
	bt.Eventually(t, "the new certificate", func() bool { return b.serves(t, next) })
	b.Stop(t)
	os.Remove(path)
	b.Restart(t)
	dialTLS(t, b.tlsAddr, b.ca.ClientConfig()).Alive()
}

// recordingConn keeps what is written, and has nothing to read.
type recordingConn struct {
	net.Conn
	bytes.Buffer
}

func (c *recordingConn) Write(p []byte) (int, error) { return c.Buffer.Write(p) }
func (c *recordingConn) Read([]byte) (int, error)    { return 0, io.EOF }

// `make hostile` runs this with 10,000 connections and the default timeout.
func TestHostileHalfOpenHandshakes(t *testing.T) {
	count, timeout := 100, "1000"
	full := os.Getenv("MILLRACE_TEST_HOSTILE_SECONDS") != ""
	if full {
		count, timeout = 10_000, "10000"
	} else {
		t.Parallel()
	}
	b := startTLS(t, "millrace.tls.handshake.ms="+timeout)
	var hello recordingConn
	_ = tls.Client(&hello, b.ca.ClientConfig()).Handshake()
	connect := func() (c *bt.Conn) {
		bt.Eventually(t, "a handshake", func() bool {
			c = dialTLS(t, b.tlsAddr, b.ca.ClientConfig())
			// In TLS 1.3 the client is done first, and the broker's timeout may still strike.
			frame, _ := c.Frame(kmsg.NewPtrApiVersionsRequest(), 0)
			if c.TrySendFrame(frame) != nil {
				return false
			}
			_, err := c.ReadFrame(time.Minute)
			return err == nil
		})
		return c
	}
	producer, topic := connect(), b.NewTopic(t, 1, nil)
	producer.MustProduce(topic, 0, bt.BatchOf("first"))
	before := b.Broker.ResidentBytes(t)
	for _, size := range []int{hello.Len() - 1, hello.Len()} {
		var flood []net.Conn
		for range count {
			c := bt.Dial(t, b.tlsAddr).NetConn
			_, _ = c.Write(hello.Bytes()[:size]) // it may have timed out already
			flood = append(flood, c)
		}
		began := time.Now()
		connect().Alive()
		connected, peak := time.Since(began), before
		var latencies []time.Duration
		bt.Eventually(t, "the end of the flood", func() bool {
			for range 20 {
				time.Sleep(5 * time.Millisecond)
				sent := time.Now()
				producer.MustProduce(topic, 0, bt.BatchOf("beside"))
				latencies = append(latencies, time.Since(sent))
			}
			peak = max(peak, b.Broker.ResidentBytes(t))
			return b.Broker.Metric(t, "millrace_tls_handshakes_open") == 0
		})
		slices.Sort(latencies)
		t.Logf("%d stop after %d of %d bytes: +%d MB, a new client took %v, produce p99 %v, gone after %v",
			count, size, hello.Len(), (peak-before)>>20, connected, latencies[len(latencies)*99/100], time.Since(began))
		if peak-before > 200<<20 {
			t.Error("resident memory grew by more than 200 MB")
		}
		for _, c := range flood {
			c.Close()
		}
	}
}
