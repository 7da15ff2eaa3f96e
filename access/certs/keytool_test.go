package certs

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"millrace/meta/config"
)

// The test files were written by keytool and OpenSSL; see testdata/generate.sh.

func testStore(t testing.TB, names ...string) (s store) {
	for _, name := range names {
		content, err := readFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		s.Content += config.Secret(content)
	}
	return s
}

func TestKeysAsPeopleHaveThem(t *testing.T) {
	f := func(files string, storePassword, keyPassword config.Secret, want string) {
		t.Helper()
		m := material{
			Keys:     testStore(t, strings.Fields(files)...),
			Settings: config.TLS{KeystorePassword: storePassword, KeyPassword: keyPassword},
		}
		pair, err := m.keyPair()
		got := fmt.Sprintf("chain of %d, %v", len(pair.Certificate), err)
		if !strings.Contains(got, want) || strings.Contains(got, "sesame") {
			t.Errorf("%s: got %s, want %s", files, got, want)
		}
	}
	f("both.jks", "sesame", "", "chain of 2, <nil>")
	f("both.p12", "sesame", "", "chain of 2, <nil>")
	f("both.jks", "wrong", "sesame", "ssl.keystore.password is wrong")
	f("both.jks", "", "", "ssl.keystore.password is wrong or missing")
	f("keypass.jks", "sesame", "sesame-key", "chain of 2, <nil>")
	f("keypass.jks", "sesame", "", "ssl.key.password is wrong or missing")
	f("two.jks", "sesame", "", "(broker, second)")
	f("trust.jks", "sesame", "", "no private key")
	for _, key := range []string{"PBE-SHA1-3DES.pem", "PBE-SHA1-2DES.pem", "scrypt.pem"} {
		f(key+" broker.pem", "", "sesame", "chain of 1, <nil>")
		f(key+" broker.pem", "", "wrong", "ssl.key.password does not decrypt")
		f(key+" broker.pem", "", "", "ssl.key.password does not decrypt")
	}
	f("PBE-SHA1-RC4-128.pem broker.pem", "", "sesame", "PBE-SHA1-RC4-128, which is not supported; convert it")
}

func TestKeystoreAsTruststoreTrustsWhatJavaDoes(t *testing.T) {
	f := func(file string, password config.Secret, want string) {
		t.Helper()
		trusted, err := material{Trust: testStore(t, file), Settings: config.TLS{TruststorePassword: password}}.authorities()
		var names []string
		for _, c := range trusted {
			names = append(names, c.Subject.CommonName)
		}
		slices.Sort(names)
		if !strings.Contains(fmt.Sprint(names, err), want) {
			t.Errorf("%s: got %v, %v, want %s", file, names, err, want)
		}
	}
	f("both.p12", "sesame", "[broker clients] <nil>")
	f("both.jks", "sesame", "[broker clients] <nil>")
	f("leaf.p12", "sesame", "[broker issuer] <nil>")
	f("trust.jks", "", "[clients] <nil>")
	f("trust.jks", "wrong", "ssl.truststore.password is wrong")
	f("both.p12", "wrong", "ssl.truststore.password is wrong")
	f("chain.p12", "sesame", "keytool -importcert")
	f("legacy.p12", "sesame", "PBE-SHA1-RC2-40, which is not supported")
}

func FuzzJKS(f *testing.F) {
	content, err := os.ReadFile("testdata/both.jks")
	if err != nil {
		f.Fatal(err)
	}
	for n := 0; n < len(content); n += 97 {
		f.Add(content[len(jksMagic):max(n, len(jksMagic))])
	}
	f.Fuzz(func(t *testing.T, rest []byte) {
		s := store{Content: config.Secret(jksMagic + string(rest))}
		_, _, _ = jksCertificates(s, "")
		if _, err := jksKeyPair(s, "sesame", ""); err == nil && string(s.Content) != string(content) {
			t.Error("a changed store passes its integrity check")
		}
	})
}
