package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// pairOf builds a key pair from a key and one or more certificates in any order. TLS needs the key's own certificate first,
// followed by each issuer in turn, but some CAs deliver chains with the root first. Certificates outside that chain are kept at
// the end, because a client may need a cross-signed one.
func pairOf(key *pem.Block, certificates [][]byte) (tls.Certificate, error) {
	keyText := pem.EncodeToMemory(key)
	var failures []error
	for i, der := range certificates {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyText)
		if err == nil {
			issuers, others := issuersOf(pair.Leaf, slices.Delete(slices.Clone(certificates), i, i+1))
			pair.Certificate = slices.Concat(pair.Certificate, issuers, others)
			return pair, nil
		}
		failures = append(failures, err)
	}
	return tls.Certificate{}, cmp.Or(failures...)
}

// issuersOf splits certificates into the chain of issuers of c, nearest first, and the rest.
func issuersOf(c *x509.Certificate, certificates [][]byte) (issuers, others [][]byte) {
	others = slices.Clone(certificates)
	for {
		var issuer *x509.Certificate
		i := slices.IndexFunc(others, func(der []byte) bool {
			issuer, _ = x509.ParseCertificate(der) // one that cannot be parsed stays among the others
			return issuer != nil && bytes.Equal(issuer.RawSubject, c.RawIssuer)
		})
		if i < 0 {
			return issuers, others
		}
		issuers = append(issuers, others[i])
		others = slices.Delete(others, i, i+1)
		c = issuer
	}
}
