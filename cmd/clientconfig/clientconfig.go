// Package clientconfig reads a client's TLS and SASL settings from the kind of properties file that Kafka's tools use. It also
// accepts librdkafka's names, and ignores settings that do not concern security.
package clientconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/access/certs"
	"millrace/cmd/settings"
	"millrace/internal/textfile"
	"millrace/meta/config"
	"millrace/netio"
)

const fileBytesMax = 1 << 20

// Config says how to connect. The zero value is plaintext TCP without a login.
type Config struct {
	Brokers []string       // bootstrap.servers
	TLS     *tls.Config    // nil for plaintext
	SASL    sasl.Mechanism // nil for no login
	Socket  string         // If set, this Unix socket is dialled instead of any address.

	// User and Password are the credentials of a PLAIN or SCRAM login. The admin endpoint accepts them too.
	User     string
	Password config.Secret
}

// Load reads a file. Its errors contain no secret.
func Load(path string, environ []string) (c Config, err error) {
	file, err := settings.ReadProperties(path, environ)
	if err != nil {
		return c, err
	}
	c.Brokers = Addresses(file["bootstrap.servers"].Value)
	switch protocol := strings.ToUpper(file["security.protocol"].Value); protocol {
	case "":
		for name := range file {
			if strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") {
				err = errors.New("TLS or SASL settings need security.protocol=SSL, SASL_SSL or SASL_PLAINTEXT")
			}
		}
	case "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
		if strings.HasSuffix(protocol, "SSL") {
			c.TLS, err = loadTLS(file)
		}
		if strings.HasPrefix(protocol, "SASL") && err == nil {
			c.SASL, err = c.loadSASL(file)
		}
	default:
		err = fmt.Errorf("security.protocol %q is not PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func loadTLS(file config.Settings) (*tls.Config, error) {
	s := config.ReadTLS(func(name string) string { return file[name].Value })
	s.TruststoreLocation = cmp.Or(s.TruststoreLocation, file["ssl.ca.location"].Value)
	for name, into := range map[string]*config.Secret{"ssl.key.location": &s.Key, "ssl.certificate.location": &s.Chain} {
		if path := file[name].Value; path != "" {
			text, err := textfile.Read(path, fileBytesMax)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			*into = config.Secret(text)
		}
	}
	c, err := certs.ClientConfig(s)
	if algorithm, set := file["ssl.endpoint.identification.algorithm"]; err == nil && set && cmp.Or(algorithm.Value, "none") == "none" {
		c.InsecureSkipVerify = true // VerifyConnection still checks the chain, but not the host name
		c.VerifyConnection = func(state tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
			for _, issuer := range state.PeerCertificates[1:] {
				options.Intermediates.AddCert(issuer)
			}
			_, err := state.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return c, err
}

// Dial connects to a broker, including the TLS handshake.
func (c Config) Dial(ctx context.Context, address string) (net.Conn, error) {
	switch {
	case c.Socket != "":
		return netio.DialUnix(ctx, c.Socket)
	case c.TLS != nil:
		return (&tls.Dialer{Config: c.TLS}).DialContext(ctx, "tcp", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
