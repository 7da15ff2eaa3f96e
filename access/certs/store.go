package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"

	"millrace/internal/textfile"
	"millrace/meta/config"
)

const storeBytesMax = 4 << 20

var (
	errPassword    = errors.New("the password is wrong or missing") // explain names the setting
	errKeyPassword = errors.New("ssl.key.password does not decrypt the key: it is wrong or missing")
	errNoKey       = errors.New("there is no private key in it: is it the truststore?")
	errSeveralKeys = errors.New("it has several private keys, and one is needed; `keytool -importkeystore -srcalias ALIAS` " +
		"copies one to a new store")
)

// store is the content of a keystore or truststore. The zero value is one that is not configured.
type store struct {
	Name    string // for errors
	Content config.Secret
}

// material holds all inputs of a TLS configuration. It is comparable, so that unchanged files need not be parsed again.
type material struct {
	Settings    config.TLS
	Keys, Trust store
}

func readMaterial(s config.TLS) (m material, err error) {
	if err := rereadFiles(&s); err != nil {
		return m, err
	}
	m.Settings = s
	m.Keys, err = readStore("ssl.keystore.location", s.KeystoreLocation,
		"ssl.keystore.key and ssl.keystore.certificate.chain", s.Key+s.Chain)
	if err == nil {
		m.Trust, err = readStore("ssl.truststore.location", s.TruststoreLocation, "ssl.truststore.certificates", s.Trusted)
	}
	return m, err
}

// rereadFiles refreshes the settings that were given as NAME.file.
func rereadFiles(s *config.TLS) error {
	for _, f := range []struct {
		setting, path string
		value         *config.Secret
	}{
		{"ssl.keystore.key", s.Files.Key, &s.Key},
		{"ssl.keystore.certificate.chain", s.Files.Chain, &s.Chain},
		{"ssl.truststore.certificates", s.Files.Trusted, &s.Trusted},
		{"ssl.keystore.password", s.Files.KeystorePassword, &s.KeystorePassword},
		{"ssl.key.password", s.Files.KeyPassword, &s.KeyPassword},
		{"ssl.truststore.password", s.Files.TruststorePassword, &s.TruststorePassword},
	} {
		if f.path == "" {
			continue
		}
		content, err := readFile(f.path)
		content = bytes.TrimSpace(content)
		switch {
		case err != nil && strings.HasSuffix(f.setting, ".password"): // The file may have been removed on purpose after startup.
		case err != nil:
			return fmt.Errorf("%s.file: %w", f.setting, err)
		case len(content) == 0:
			return fmt.Errorf("%s.file: %s is empty", f.setting, f.path)
		default:
			*f.value = config.Secret(content)
		}
	}
	return nil
}

func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > storeBytesMax) {
		return nil, fmt.Errorf("%s is not a regular file of at most 4 MiB", path)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(textfile.NewReader(bytes.NewReader(content)))
}

func readStore(pathSetting, path, textSetting string, text config.Secret) (store, error) {
	switch {
	case path != "" && text != "":
		return store{}, fmt.Errorf("set either %s or %s, not both", pathSetting, textSetting)
	case text != "":
		return store{textSetting, text}, nil
	case path == "":
		return store{}, nil
	}
	content, err := readFile(path)
	if err != nil {
		return store{}, fmt.Errorf("%s: %w", pathSetting, err)
	}
	if bytes.HasPrefix(content, []byte(jceksMagic)) {
		return store{}, fmt.Errorf("%s: %s is a JCEKS store; convert it with `keytool -importkeystore -srckeystore %[2]s "+
			"-destkeystore %[2]s.p12 -deststoretype PKCS12`",
			pathSetting, path)
	}
	return store{pathSetting + " " + path, config.Secret(content)}, nil
}

func (s store) isJKS() bool { return strings.HasPrefix(s.Content.Reveal(), jksMagic) }

// blocks returns the PEM blocks of a store, or none for a binary store. It is more lenient than pem.Decode, because a
// properties file joins the lines of a value.
func (s store) blocks() (blocks []*pem.Block, _ error) {
	text := s.Content.Reveal()
	if s.isJKS() {
		return nil, nil
	}
	if strings.Contains(text, "Proc-Type: 4,ENCRYPTED") {
		return nil, errors.New("the key has OpenSSL's legacy encryption; " + convertKey)
	}
	for _, match := range regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END`).FindAllStringSubmatch(text, -1) {
		encoded := strings.Join(strings.Fields(strings.ReplaceAll(match[2], `\n`, "")), "")
		if der, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			blocks = append(blocks, &pem.Block{Type: match[1], Bytes: der})
		}
	}
	if len(blocks) != strings.Count(text, "-----BEGIN") {
		return nil, errors.New("a PEM block is damaged or incomplete")
	}
	if len(blocks) == 0 && !strings.HasPrefix(text, "\x30") {
		return nil, errors.New("the content is neither PEM nor PKCS12 nor JKS")
	}
	return blocks, nil
}

const convertKey = "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc -in FILE`"

// explain must be deferred. It adds the store's name to *err, and turns a panic into an error, since the decoders can panic on
// damaged ciphertext.
func (s store) explain(err *error, passwordSetting string) {
	if recover() != nil {
		*err = errors.New("the content is damaged")
	} else if errors.Is(*err, errPassword) {
		*err = fmt.Errorf("%s is wrong or missing", passwordSetting)
	}
	if *err != nil {
		*err = fmt.Errorf("%s: %w", s.Name, *err)
	}
}

func (m material) keyPair() (pair tls.Certificate, err error) {
	defer m.Keys.explain(&err, "ssl.keystore.password")
	blocks, err := m.Keys.blocks()
	if m.Keys.isJKS() {
		blocks, err = jksKeyPair(m.Keys, m.Settings.KeystorePassword, m.Settings.KeyPassword)
	} else if err == nil && blocks == nil {
		blocks, err = pkcs12KeyPair(m.Keys, cmp.Or(m.Settings.KeystorePassword, m.Settings.KeyPassword))
	}
	if err != nil {
		return pair, err
	}
	var chain [][]byte
	var key *pem.Block
	for _, block := range blocks {
		if block.Type == "ENCRYPTED PRIVATE KEY" {
			block, err = decryptKey(block, m.Settings.KeyPassword)
			if err != nil {
				return pair, err
			}
		}
		if block.Type == "CERTIFICATE" {
			chain = append(chain, block.Bytes)
		} else if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			key = block
		}
	}
	if chain == nil || key == nil {
		return pair, errors.New("both a private key and its certificate are needed; `cat key.pem chain.pem` makes one file of them")
	}
	return pairOf(key, chain)
}

// ReadKeyPair loads a keystore that needs no password.
func ReadKeyPair(path string) (tls.Certificate, error) {
	content, err := readFile(path)
	if err != nil {
		return tls.Certificate{}, err
	}
	return material{Keys: store{path, config.Secret(content)}}.keyPair()
}

func decryptKey(block *pem.Block, password config.Secret) (*pem.Block, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if !unmarshals(block.Bytes, &info) {
		return nil, errors.New("the encrypted key is damaged")
	}
	plain, err := decrypt(info.Algorithm, info.Data, password)
	if err == nil && unmarshals(plain, &struct{ Version int }{}) { // A wrong password yields valid padding once in 256 times.
		return &pem.Block{Type: "PRIVATE KEY", Bytes: plain}, nil
	}
	if err == nil || err == errDecryption {
		return nil, errKeyPassword
	}
	if _, unsupported := err.(unsupportedError); unsupported && info.Algorithm.Algorithm.String() == oidPBES2 {
		if key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password)); err == nil { // It also supports scrypt and 3DES.
			return keyBlock(key)
		}
		// The errors of package pkcs8 have no types that would tell the two apart.
		return nil, fmt.Errorf("%w; if it is right, the key cannot be read: %w; %s", errKeyPassword, err, convertKey)
	}
	return nil, fmt.Errorf("the key cannot be read: %w; %s", err, convertKey)
}

func keyBlock(key any) (*pem.Block, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return &pem.Block{Type: "PRIVATE KEY", Bytes: der}, err
}

// trustedEntries returns the certificates that Java trusts in a binary store: the trusted entries and each key's own
// certificate. The issuers in a key's chain are excluded, since one may be a public CA that signs for anyone.
func (s store) trustedEntries(password config.Secret) ([]*x509.Certificate, error) {
	read := pkcs12Certificates
	if s.isJKS() {
		read = jksCertificates
	}
	trusted, own, err := read(s, password)
	selfSigned := func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }
	if err == nil && len(trusted) == 0 && !slices.ContainsFunc(own, selfSigned) {
		err = errors.New("no certificate in it is a trusted entry: add the authority with `keytool -importcert`, or name its PEM file")
	}
	return append(trusted, own...), err
}

func (m material) authorities() (trusted []*x509.Certificate, err error) {
	defer m.Trust.explain(&err, "ssl.truststore.password")
	blocks, err := m.Trust.blocks()
	if err == nil && blocks == nil {
		return m.Trust.trustedEntries(m.Settings.TruststorePassword)
	}
	for _, block := range blocks {
		if block.Type == "CERTIFICATE" {
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, err
			}
			trusted = append(trusted, c)
		}
	}
	if err == nil && len(trusted) == 0 {
		err = errors.New("there is no certificate in it")
	}
	return trusted, err
}

// config builds the part of the TLS configuration that servers and clients share.
func (m material) config() (*tls.Config, error) {
	// Session tickets are disabled because one would stay valid after a client's CA is removed.
	c := &tls.Config{SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
	if m.Keys != (store{}) {
		pair, err := m.keyPair()
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	if m.Trust != (store{}) {
		trusted, err := m.authorities()
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		for _, authority := range trusted {
			c.RootCAs.AddCert(authority)
		}
	}
	return c, m.Settings.Restrict(c)
}

// ClientConfig loads a client's settings. Without a truststore it trusts the system's authorities.
func ClientConfig(settings config.TLS) (*tls.Config, error) {
	m, err := readMaterial(settings)
	if err != nil {
		return nil, err
	}
	return m.config()
}
