package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// UsesTLS reports whether the listener's connections are encrypted.
func (l Listener) UsesTLS() bool { return strings.HasSuffix(l.Protocol, "SSL") }

// TLS holds the ssl.* settings of a listener or a client. It is comparable.
type TLS struct {
	KeystoreLocation, TruststoreLocation              string
	KeystorePassword, KeyPassword, TruststorePassword Secret
	Key, Chain, Trusted                               Secret // PEM text, in place of the files
	ClientAuth                                        string // none, requested or required
	Protocols, CipherSuites                           string // comma-separated lists
	Files                                             TLSFiles
}

// TLSFiles holds, for each field of TLS with the same name, the file that the value was read from through a NAME.file setting.
type TLSFiles struct {
	KeystorePassword, KeyPassword, TruststorePassword string
	Key, Chain, Trusted                               string
}

// WithKeystoreOf returns t with its key and certificate settings replaced by those of other.
func (t TLS) WithKeystoreOf(other TLS) TLS {
	other.TruststoreLocation = t.TruststoreLocation
	other.TruststorePassword = t.TruststorePassword
	other.Trusted = t.Trusted
	other.Files.TruststorePassword = t.Files.TruststorePassword
	other.Files.Trusted = t.Files.Trusted

	other.ClientAuth = t.ClientAuth
	other.Protocols = t.Protocols
	other.CipherSuites = t.CipherSuites
	return other
}

// ReadTLS collects the ssl.* settings; get returns "" for one that is not set.
func ReadTLS(get func(name string) string) TLS {
	return TLS{
		KeystoreLocation:   get("ssl.keystore.location"),
		KeystorePassword:   Secret(get("ssl.keystore.password")),
		KeyPassword:        Secret(get("ssl.key.password")),
		Key:                Secret(get("ssl.keystore.key")),
		Chain:              Secret(get("ssl.keystore.certificate.chain")),
		TruststoreLocation: get("ssl.truststore.location"),
		TruststorePassword: Secret(get("ssl.truststore.password")),
		Trusted:            Secret(get("ssl.truststore.certificates")),
		ClientAuth:         strings.ToLower(get("ssl.client.auth")),
		Protocols:          get("ssl.enabled.protocols"),
		CipherSuites:       get("ssl.cipher.suites"),
	}
}

// TLS returns the TLS settings of a listener. Its listener.name.NAME.* settings override the broker-wide ones.
func (r *Resolver) TLS(l Listener) TLS {
	prefix := "listener.name." + strings.ToLower(l.Name) + "."
	t := ReadTLS(func(name string) string {
		own := r.broker(prefix + name).Text
		if name == "ssl.client.auth" && l.Protocol == "SASL_SSL" {
			return cmp.Or(own, "none") // KIP-684
		}
		return cmp.Or(own, r.broker(name).Text)
	})

	// Only a static value can come from a file, so a dynamic config that overrides it leaves none to read again.
	file := func(name string) string {
		if r.broker(prefix+name).Text != "" {
			name = prefix + name
		}
		_, own := r.dynamic[name]
		_, all := r.dynamicAll[name]
		if own || all {
			return ""
		}
		return r.static[name].File
	}
	t.Files = TLSFiles{
		KeystorePassword:   file("ssl.keystore.password"),
		KeyPassword:        file("ssl.key.password"),
		TruststorePassword: file("ssl.truststore.password"),
		Key:                file("ssl.keystore.key"),
		Chain:              file("ssl.keystore.certificate.chain"),
		Trusted:            file("ssl.truststore.certificates"),
	}
	return t
}

// HandshakeTimeout returns how long a TLS handshake may take.
func (r *Resolver) HandshakeTimeout() time.Duration {
	return milliseconds(r.broker("millrace.tls.handshake.ms").Number)
}

// With returns a copy of r in which configs replaces the cluster-wide dynamic configs if allBrokers is set, and otherwise this
// broker's.
func (r *Resolver) With(allBrokers bool, configs map[string]string) *Resolver {
	next := *r
	if allBrokers {
		next.dynamicAll = maps.Clone(configs)
	} else {
		next.dynamic = maps.Clone(configs)
	}
	next.defaultTopic = next.parseTopic(nil)
	return &next
}

// Restrict applies the protocol versions and cipher suites to c.
func (t TLS) Restrict(c *tls.Config) error {
	protocols := slices.Collect(splitList(cmp.Or(t.Protocols, tlsProtocols)))
	for _, name := range protocols {
		if !slices.Contains([]string{"TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"}, name) {
			return fmt.Errorf("protocol %q is unknown: use TLSv1.2, TLSv1.3 or both", name)
		}
	}

	suites := tls.CipherSuites()
	tls13Suites := map[string]bool{}
	for name := range splitList(t.CipherSuites) {
		i := slices.IndexFunc(suites, func(s *tls.CipherSuite) bool { return s.Name == name })
		switch {
		case i < 0:
			return fmt.Errorf("cipher suite %q is unknown or insecure: remove it from ssl.cipher.suites", name)
		case suites[i].SupportedVersions[0] == tls.VersionTLS13:
			tls13Suites[name] = true
		default:
			c.CipherSuites = append(c.CipherSuites, suites[i].ID)
		}
	}
	if len(tls13Suites) == 1 || len(tls13Suites) == 2 {
		return errors.New("the suites of TLS 1.3 cannot be chosen: list all or none of TLS_AES_128_GCM_SHA256, " +
			"TLS_AES_256_GCM_SHA384 and TLS_CHACHA20_POLY1305_SHA256")
	}

	// The range of versions starts empty, and each usable version widens it.
	c.MinVersion, c.MaxVersion = tls.VersionTLS13, tls.VersionTLS12
	if slices.Contains(protocols, "TLSv1.2") && (t.CipherSuites == "" || len(c.CipherSuites) > 0) {
		c.MinVersion = tls.VersionTLS12
	}
	if slices.Contains(protocols, "TLSv1.3") && (t.CipherSuites == "" || len(tls13Suites) > 0) {
		c.MaxVersion = tls.VersionTLS13
	}
	if c.MinVersion > c.MaxVersion {
		return errors.New("ssl.enabled.protocols and ssl.cipher.suites must allow TLSv1.2 or TLSv1.3")
	}
	return nil
}
