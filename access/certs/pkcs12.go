package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"

	"millrace/meta/config"
)

const (
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidCertBag       = "1.2.840.113549.1.12.10.1.3"
	oidLocalKeyID    = "1.2.840.113549.1.9.21"
	oidJavaTrusted   = "2.16.840.1.113894.746875.1.1"
)

var errPKCS12 = errors.New("the PKCS12 store is damaged")

// pkcs12Cause translates the library's errors, most of which can only be identified by their text.
func pkcs12Cause(err error) error {
	switch text := fmt.Sprint(err); {
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return errPassword
	case strings.Contains(text, "exactly one key bag"):
		return errSeveralKeys
	case strings.Contains(text, "private key missing"):
		return errNoKey
	case strings.Contains(text, "error reading P12 data"):
		return errors.New("the content is not PKCS12, or incomplete; if it is a key or certificate in DER, convert it to PEM " +
			"with `openssl pkey` or `openssl x509`")
	}
	return err
}

// pkcs12KeyPair returns the only key of a store, and its chain.
func pkcs12KeyPair(s store, password config.Secret) ([]*pem.Block, error) {
	key, first, others, err := pkcs12.DecodeChain([]byte(s.Content), password.Reveal())
	if err != nil {
		return nil, pkcs12Cause(err)
	}
	block, err := keyBlock(key)
	blocks := []*pem.Block{block}
	// keytool mixes imported authorities with the chain, so follow the chain from the key's certificate.
	all := append([]*x509.Certificate{first}, others...)
	public := key.(crypto.Signer).Public().(interface{ Equal(crypto.PublicKey) bool })
	for i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) }); i >= 0; {
		c := all[i]
		blocks = append(blocks, &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		all = slices.DeleteFunc(all, c.Equal)
		i = slices.IndexFunc(all, func(issuer *x509.Certificate) bool { return bytes.Equal(issuer.RawSubject, c.RawIssuer) })
	}
	return blocks, err
}

// pkcs12Certificates returns the trusted entries of a store, and the certificates of its keys.
func pkcs12Certificates(s store, password config.Secret) (trusted, own []*x509.Certificate, err error) {
	trusted, err = pkcs12.DecodeTrustStore([]byte(s.Content), password.Reveal())
	if err == nil {
		return trusted, nil, nil
	}
	// The library verifies a store that also has keys, but does not distinguish trusted entries from the issuers in a chain.
	_, _, _, err = pkcs12.DecodeChain([]byte(s.Content), password.Reveal())
	err = pkcs12Cause(err)
	if err != nil && err != errSeveralKeys && err != errNoKey {
		return nil, nil, err
	}
	bags, err := readBags([]byte(s.Content), password)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; %s", err, printCertificates)
	}
	for _, b := range bags {
		var wrapped struct {
			Type asn1.ObjectIdentifier
			DER  []byte `asn1:"tag:0,explicit"`
		}
		if b.Type.String() != oidCertBag || !unmarshals(b.Value.Bytes, &wrapped) {
			continue
		}
		switch c, err := x509.ParseCertificate(wrapped.DER); {
		case err != nil:
			return nil, nil, err
		case b.has(oidJavaTrusted):
			trusted = append(trusted, c)
		case b.has(oidLocalKeyID):
			own = append(own, c)
		}
	}
	return trusted, own, nil
}

const printCertificates = "`openssl pkcs12 -nokeys -in FILE` prints the certificates as PEM, which works too"

// bag is a SafeBag of RFC 7292.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

type attribute struct{ Type asn1.ObjectIdentifier }

func (b bag) has(oid string) bool {
	return slices.ContainsFunc(b.Attributes, func(a attribute) bool { return a.Type.String() == oid })
}

// readBags decrypts a store whose MAC was verified.
func readBags(content []byte, password config.Secret) (all []bag, err error) {
	type contentInfo struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"tag:0,explicit"`
	}
	var pfx struct {
		Version int
		Safes   contentInfo
	}
	var octets []byte
	var safes []contentInfo
	if !unmarshals(content, &pfx) || !unmarshals(pfx.Safes.Content.Bytes, &octets) || !unmarshals(octets, &safes) {
		return nil, errPKCS12
	}
	for _, safe := range safes {
		var encrypted struct {
			Version int
			Info    struct {
				Type      asn1.ObjectIdentifier
				Algorithm pkix.AlgorithmIdentifier
				Data      []byte `asn1:"tag:0"`
			}
		}
		var plain []byte
		if safe.Type.String() == oidEncryptedData && unmarshals(safe.Content.Bytes, &encrypted) {
			plain, err = decrypt(encrypted.Info.Algorithm, encrypted.Info.Data, password)
			if err != nil {
				return nil, err
			}
		} else if !unmarshals(safe.Content.Bytes, &plain) {
			return nil, errPKCS12
		}
		var bags []bag
		if !unmarshals(plain, &bags) {
			return nil, errPKCS12
		}
		all = append(all, bags...)
	}
	return all, nil
}
