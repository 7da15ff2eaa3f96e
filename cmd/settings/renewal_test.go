package settings_test

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"millrace/access/certs"
	"millrace/access/certs/certstest"
	"millrace/cmd/settings"
	"millrace/meta/config"
)

func TestSwappedKubernetesSecretIsReloaded(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(t.TempDir(), "..data")
	mount := func() (*certstest.CA, tls.Certificate) {
		ca, dir := certstest.New(t), t.TempDir()
		pair := ca.Server()
		key, err := certs.KeystorePEM(tls.Certificate{PrivateKey: pair.PrivateKey})
		must(err)
		must(os.WriteFile(dir+"/tls.key", key, 0o600))
		must(os.WriteFile(dir+"/tls.crt", certs.ChainPEM(pair), 0o600))
		must(os.Symlink(ca.File, dir+"/ca.crt"))
		must(os.Symlink(dir, link+"_tmp"))
		must(os.Rename(link+"_tmp", link))
		return ca, pair
	}
	mount()
	b, err := settings.Load(settings.Flags{Listen: "SSL://localhost:9092", Set: []string{"ssl.client.auth=required",
		"ssl.keystore.key.file=" + link + "/tls.key",
		"ssl.keystore.certificate.chain.file=" + link + "/tls.crt",
		"listener.name.ssl.ssl.truststore.certificates.file=" + link + "/ca.crt"}}, nil)
	must(err)
	server, static := new(certs.Server), config.NewResolver(b, nil, nil)
	_, err = server.Load(static.TLS(b.Listeners[0]))
	must(err)

	ca, pair := mount()
	for _, gone := range []bool{false, true} {
		if gone {
			must(os.Remove(link))
		}
		_, err := server.Load(static.TLS(b.Listeners[0]))
		served, _ := server.Config().GetConfigForClient(nil)
		if (err != nil) != gone || !served.Certificates[0].Leaf.Equal(pair.Leaf) || !served.ClientCAs.Equal(ca.Pool) {
			t.Errorf("files gone: %v; the renewed secret is not served: %v", gone, err)
		}
	}
	if files := static.With(false, map[string]string{"ssl.keystore.key": "-----END"}).TLS(b.Listeners[0]).Files; files.Key != "" ||
		files.Chain == "" {
		t.Errorf("a dynamic config does not override its own file alone: %+v", files)
	}
}
