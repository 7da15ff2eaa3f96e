package certs

import (
	"bytes"
	"crypto/sha1"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"

	"millrace/meta/config"
)

// The magic numbers of Java's keystore formats.
const (
	jksMagic   = "\xfe\xed\xfe\xed"
	jceksMagic = "\xce\xce\xce\xce"
)

// openJKS opens a JKS store. Like Java, it checks the store's integrity only if there is a password.
func openJKS(s store, password config.Secret) (keystore.KeyStore, error) {
	ks, content := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases()), []byte(s.Content)
	body := content[:max(0, len(content)-sha1.Size)]
	digest := func(password config.Secret) []byte {
		sum := sha1.Sum(slices.Concat(utf16BE(password), []byte("Mighty Aphrodite"), body)) // the format's fixed salt
		return sum[:]
	}
	// The library cannot skip the integrity check, and cannot distinguish a wrong password from damage. So give it a digest for
	// the empty password, and check the real one below.
	if err := ks.Load(bytes.NewReader(slices.Concat(body, digest(""))), nil); err != nil {
		return ks, fmt.Errorf("the JKS store is damaged or incomplete: %w", err)
	}
	if password != "" && !bytes.Equal(digest(password), content[len(body):]) {
		return ks, errPassword
	}
	return ks, nil
}

// jksKeyPair returns the only key of a store, and its chain.
func jksKeyPair(s store, storePassword, keyPassword config.Secret) ([]*pem.Block, error) {
	ks, err := openJKS(s, storePassword)
	if err != nil {
		return nil, err
	}
	aliases := slices.DeleteFunc(ks.Aliases(), func(alias string) bool { return !ks.IsPrivateKeyEntry(alias) })
	switch {
	case len(aliases) == 0:
		return nil, errNoKey
	case len(aliases) > 1:
		return nil, fmt.Errorf("%w (%s)", errSeveralKeys, strings.Join(aliases, ", "))
	case keyPassword == "" && storePassword == "":
		return nil, errPassword
	case keyPassword == "":
		keyPassword = storePassword
	}
	latin1, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(keyPassword))
	if err != nil {
		return nil, errors.New("the password of a JKS key can only have Latin-1 characters: change it with `keytool -keypasswd`")
	}
	entry, err := ks.GetPrivateKeyEntry(aliases[0], latin1)
	if err != nil {
		return nil, fmt.Errorf("ssl.key.password is wrong or missing for the key %s", aliases[0])
	}
	blocks := []*pem.Block{{Type: "PRIVATE KEY", Bytes: entry.PrivateKey}}
	for _, c := range entry.CertificateChain {
		blocks = append(blocks, &pem.Block{Type: "CERTIFICATE", Bytes: c.Content})
	}
	return blocks, nil
}

// jksCertificates returns the trusted entries of a store, and the certificates of its keys.
func jksCertificates(s store, password config.Secret) (trusted, own []*x509.Certificate, _ error) {
	ks, err := openJKS(s, password)
	if err != nil {
		return nil, nil, err
	}
	for _, alias := range ks.Aliases() {
		list, der := &trusted, []byte(nil)
		if entry, err := ks.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, _ := ks.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			list, der = &own, chain[0].Content
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, nil, fmt.Errorf("entry %s: %w", alias, err)
		}
		*list = append(*list, c)
	}
	return trusted, own, nil
}
