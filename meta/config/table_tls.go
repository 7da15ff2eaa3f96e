package config

import (
	"crypto/tls"
	"errors"
	"strings"
)

const tlsProtocols = "TLSv1.2,TLSv1.3"

// brokerTLS lists the settings of TLS listeners.
func brokerTLS() []*Definition {
	secret := func(name, doc string) *Definition {
		return &Definition{Name: name, Type: Password, Null: true, Sensitive: true, Doc: doc}
	}
	pem := func(name, doc string) *Definition {
		d := secret(name, doc)
		// Catch a truncated value, or the key's remaining lines would be logged as unknown settings.
		d.Check = func(v Parsed) error {
			if v.Text != "" && !strings.Contains(v.Text, "-----END") {
				return errors.New("incomplete PEM text: end each line but the last with a backslash, or set " + name + ".file")
			}
			return nil
		}
		return d
	}
	choice := func(name, doc string, fold func(string) string, values ...string) *Definition {
		check, valid := oneOf(values...)
		return &Definition{Name: name, Type: String, Default: values[0], Doc: doc, Valid: valid,
			Check: func(v Parsed) error { return check(Parsed{Text: fold(v.Text)}) }}
	}
	storeType := func(name string) *Definition {
		return choice(name, "The format of the keystore or truststore. PEM, PKCS12 and JKS are detected from the content, "+
			"whichever of them is set here.",
			strings.ToUpper, "JKS", "PKCS12", "PEM")
	}
	list := []*Definition{
		{Name: "ssl.keystore.location", Type: String, Null: true, Importance: High,
			Doc: "The PEM, PKCS12 or JKS file with the private key and certificate chain of TLS listeners. " +
				"It is reloaded every 5 seconds. Like the other TLS settings, it can be set for one listener as " +
				"listener.name.NAME.ssl.keystore.location."},
		secret("ssl.keystore.password", "The password of a PKCS12 or JKS keystore."),
		secret("ssl.key.password", "The password of an encrypted PEM key (PKCS #8 with PBES2 or PBE-SHA1-3DES), or of a JKS "+
			"key that has its own password."),
		pem("ssl.keystore.key", "The private key as PEM text, in place of ssl.keystore.location."),
		pem("ssl.keystore.certificate.chain", "The certificate chain of ssl.keystore.key as PEM text, the broker's certificate first."),
		storeType("ssl.keystore.type"),
		{Name: "ssl.truststore.location", Type: String, Null: true,
			Doc: "The PEM, PKCS12 or JKS file with the CA certificates that client certificates are verified against. " +
				"It is reloaded every 5 seconds."},
		secret("ssl.truststore.password", "The password of a PKCS12 or JKS truststore."),
		pem("ssl.truststore.certificates", "The trusted CA certificates as PEM text, in place of ssl.truststore.location."),
		storeType("ssl.truststore.type"),
		choice("ssl.client.auth", "Whether clients may or must present a certificate, which requires a truststore. "+
			"A SASL_SSL listener uses only its own listener.name.NAME.ssl.client.auth. "+
			"On a broker without logins, changing an SSL listener to 'required' needs a restart.",
			strings.ToLower, "none", "requested", "required"),
		{Name: "ssl.enabled.protocols", Type: List, Default: tlsProtocols,
			Check: func(v Parsed) error { return TLS{Protocols: v.Text}.Restrict(new(tls.Config)) },
			Doc:   "The TLS versions that clients may use. Versions below 1.2 are refused even if listed."},
		{Name: "ssl.cipher.suites", Type: List,
			Check: func(v Parsed) error { return TLS{CipherSuites: v.Text}.Restrict(new(tls.Config)) },
			Doc: "The cipher suites that clients may use, by IANA name; empty for a secure default. " +
				"A TLS version is disabled if none of its suites is listed. List either all three TLS 1.3 suites or none."},
	}
	for _, d := range list {
		d.Dynamic = true
	}
	list = append(list, definitionsOf(NoMeaning,
		"Configures Java's TLS implementation, or TLS between Kafka brokers. Accepted, and changes nothing.", "", rowsOfJavaTLS)...)
	for _, d := range list {
		d.PerListener = true
	}
	check, valid := atLeast(1)
	return append(list, &Definition{Name: "millrace.tls.handshake.ms", Type: Int, Default: "10000",
		Check: check, Valid: valid, Importance: Low,
		Doc: "How long a client has for each of its messages in a TLS handshake, and a load balancer to send its PROXY header."})
}

const rowsOfJavaTLS = `
ssl.allow.dn.changes boolean "false"
ssl.allow.san.changes boolean "false"
ssl.endpoint.identification.algorithm string "https" dynamic
ssl.keymanager.algorithm string "SunX509" dynamic
ssl.protocol string "TLSv1.3" dynamic
ssl.secure.random.implementation string none dynamic
ssl.trustmanager.algorithm string "PKIX" dynamic
`
