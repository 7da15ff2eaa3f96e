package clientconfig

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/access/certs/certstest"
)

func write(t *testing.T, lines ...string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLogins(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"access_token":"%s.%s.%s"}`, id, secret, r.FormValue("scope"))
	}))
	defer provider.Close()
	f := func(want, mechanism string, lines ...string) {
		t.Helper()
		var first []byte
		c, err := Load(write(t, append([]string{"security.protocol=sasl_plaintext", "sasl.mechanism=" + mechanism}, lines...)...), nil)
		if err == nil {
			_, first, err = c.SASL.Authenticate(t.Context(), "")
		}
		if !strings.Contains(fmt.Sprint(string(first), err), want) {
			t.Errorf("got %q and %v, want %q", first, err, want)
		}
	}
	f("\x00anna\x00a \"b\"; c=d", "PLAIN", `sasl.jaas.config=M required \`, `  username='anna' password = "a \\"b\\"; c=d";`)
	f("n=anna", "SCRAM-SHA-256", "sasl.username=anna", "sasl.password=x")
	f("Bearer a.b.c", "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url="+provider.URL,
		`sasl.jaas.config=M required clientId=a clientSecret="b" scope=c;`)
	f("Bearer t\x01", "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=file:"+write(t, "t", ""))
	f("\x00anna\x00a b<nil>", "PLAIN", "sasl.username=anna", "sasl.password.file="+write(t, "a b", ""))
	f("sasl.password.file: open", "PLAIN", "sasl.username=anna", "sasl.password.file="+filepath.Join(t.TempDir(), "missing"))
	f("needs username", "PLAIN")
	f(`"GSSAPI" is not`, "GSSAPI")
	f("need security.protocol", "PLAIN", "security.protocol=")
}

func TestUncheckedNameStillNeedsTheAuthority(t *testing.T) {
	ca, server := certstest.New(t), httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(pkix.Name{}, time.Hour, "other.invalid")}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	f := func(trusted, algorithm string, want bool) {
		t.Helper()
		c, err := Load(write(t, "security.protocol=SSL", "ssl.ca.location="+trusted,
			"ssl.endpoint.identification.algorithm="+algorithm), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Dial(t.Context(), server.Listener.Addr().String())
		if (err == nil) != want {
			t.Errorf("algorithm %q: %v", algorithm, err)
		}
	}
	f(ca.File, "https", false)
	f(ca.File, "", true)
	f(certstest.New(t).File, "", false)
}

func TestBootstrapServersAsPeopleWriteThem(t *testing.T) {
	for _, list := range []string{
		"a:9093,[::1]:9093", "SASL_SSL://a:9093,SASL_SSL://[::1]:9093", "sasl_ssl://a:9093/ ; INTERNAL://[::1]:9093,",
		`"a:9093, [::1]:9093"`, "a : 9093\t[::1]:9093 # production", "a:9093,\\\r\n  [::1]:9093",
	} {
		c, err := Load(write(t, "\ufeff\r", "bootstrap.servers="+list+"\r"), nil)
		if got := strings.Join(c.Brokers, " "); got != "a:9093 [::1]:9093" || err != nil {
			t.Errorf("%q is %q, %v", list, got, err)
		}
	}
}
