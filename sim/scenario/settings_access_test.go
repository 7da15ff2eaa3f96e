//go:build sim

package scenario

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	saslscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

const securePort = ":21094"

// drawLogins adds a listener with logins, and perhaps TLS, which some clients use. Those of the open listener are super users.
func (s *simulation) drawLogins() {
	protocol, transport, addrs := bt.Pick("SASL_PLAINTEXT", "SASL_SSL"), []kgo.Opt{}, []string{}
	for _, n := range s.Nodes {
		addrs = append(addrs, n.Host().Addr.String()+securePort)
		n.Settings["advertised.listeners"] = fmt.Sprintf("PLAINTEXT://%s,%s://%s", n.Addr, protocol, addrs[len(addrs)-1])
	}
	s.Set("listeners", fmt.Sprintf("PLAINTEXT://0.0.0.0:21092,%s://0.0.0.0%s", protocol, securePort)) // A clone has another address.
	s.Set("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256")
	s.Set("connections.max.reauth.ms", bt.Pick("0", "20000"))
	s.Set("authorizer.class.name", config.StandardAuthorizer)
	s.Set("super.users", "User:ANONYMOUS")
	s.Set("millrace.admin.token", "the-token-of-the-simulated-cluster") // for /metrics
	s.Set("millrace.mqtt.allow.anonymous", "true")
	if protocol == "SASL_SSL" {
		transport = append(transport, kgo.DialTLSConfig(s.issueCertificate()))
	}
	s.Variety.Login = func(user, password string) []kgo.Opt {
		mechanism := plain.Auth{User: user, Pass: password}.AsMechanism()
		if rand.IntN(2) == 0 {
			mechanism = saslscram.Auth{User: user, Pass: password}.AsSha256Mechanism()
		}
		return append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.SASL(mechanism)}, transport...)
	}
}

// issueCertificate gives all nodes one certificate, and returns the settings of a client that trusts it.
func (s *simulation) issueCertificate() *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)
	s.Check(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"brokers.test"},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(1, 0, 0)}
	certificate, err := x509.CreateCertificate(cryptorand.Reader, template, template, key.Public(), key)
	s.Check(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	s.Check(err)
	chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	s.Set("ssl.keystore.type", "PEM")
	s.Set("ssl.keystore.certificate.chain", string(chain))
	s.Set("ssl.keystore.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(chain)
	return &tls.Config{RootCAs: trusted, ServerName: "brokers.test", MaxVersion: bt.Pick[uint16](tls.VersionTLS12, tls.VersionTLS13),
		CurvePreferences: []tls.CurveID{tls.X25519}}
}

// admitClients creates the user of the workloads' clients, and the quotas of those that have any.
func (s *simulation) admitClients() {
	var requests []kmsg.Request
	if rand.IntN(2) == 0 {
		requests = append(requests, checker.QuotaRequest("client-id", checker.LimitedClient,
			checker.Quota{Key: "consumer_byte_rate", Value: 5000}, checker.Quota{Key: "producer_byte_rate", Value: 10_000},
			checker.Quota{Key: "request_percentage", Value: bt.Pick(0.1, 100)}))
	}
	if s.Variety.Login != nil {
		requests = append(requests, bt.SetPasswordRequest(checker.User, checker.Password, scram.SHA256),
			checker.AllowRequest(checker.User, kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "cases"),
			checker.AllowRequest(checker.User, kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "cases"))
	}
	for _, req := range requests {
		s.Await(kmsg.NameForKey(req.Key())+" succeeds", func() bool { return checker.Succeeded(s.ask(s.Nodes[0], req)) })
	}
}
