package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"millrace/cmd/clientconfig"
)

func TestAddressOfAnAdminEndpoint(t *testing.T) {
	f := func(listen, brokerHost, want string) {
		t.Helper()
		e := adminEndpoint{node: 2, brokerHost: brokerHost, listen: listen}
		got, err := e.address(func(host string) bool { return host != "far.invalid" })
		if (err == nil && got != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q through %s: got %q, %v; want %q", listen, brokerHost, got, err, want)
		}
	}
	f("https://0.0.0.0:1", "far.invalid", "https://far.invalid:1")
	f("https://:1", "::1", "https://[::1]:1")
	f("http://[::]:1", "localhost", "http://localhost:1")
	f("http://127.0.0.1:1", "near.invalid", "http://127.0.0.1:1")
	f("https://127.0.0.1:1", "localhost", "https://localhost:1")
	f("https://admin.invalid:1", "far.invalid", "https://admin.invalid:1")
	f("http://0.0.0.0:1", "far.invalid", "far.invalid:1") // With http://, a password would travel unencrypted.
	f("http://127.0.0.1:1", "far.invalid", "run the command on far.invalid, or forward the port with `ssh -L 1:127.0.0.1:1 far.invalid`")
	f("", "far.invalid", "node 2 has no admin endpoint: start it with millrace.admin.listen")
	f("\x1b", "far.invalid", "pass --admin")
}

func TestAFoundEndpointMustAnswerForItsCluster(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"cluster_id":"A"}`) }))
	defer server.Close()
	f := func(cluster, want string) {
		t.Helper()
		c := &AdminClient{Timeout: time.Minute}
		c.HTTP.Transport = &http.Transport{DisableKeepAlives: true}
		err := c.aimAt(t.Context(), adminEndpoint{node: 2, cluster: cluster, brokerHost: "127.0.0.1", listen: server.URL})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("cluster %s: %v, want %q", cluster, err, want)
		}
	}
	f("A", "<nil>")
	f("B", "belongs to cluster A, but the broker to B")
	server.Close()
	f("A", "open or forward that port")
}

// recorder answers in place of the network, and keeps the URLs that a token was sent to.
type recorder struct {
	redirect string // where the first request is sent on to, or ""
	urls     []string
}

func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get("Authorization") != "" {
		r.urls = append(r.urls, req.URL.Scheme+"://"+req.URL.Host)
	}
	answer := httptest.NewRecorder()
	if r.redirect != "" && req.Response == nil {
		http.Redirect(answer, req, r.redirect, http.StatusFound)
	}
	fmt.Fprint(answer, `{"cluster_id":"A"}`)
	return answer.Result(), nil
}

func TestN184TokenGoesOnlyEncryptedToAHostThatABrokerNames(t *testing.T) {
	f := func(listen, redirect, want string) {
		t.Helper()
		network := &recorder{redirect: redirect}
		c := &AdminClient{Timeout: time.Minute}
		c.useCredentials(clientconfig.Config{}, "a token of some length")
		c.HTTP.Transport = network
		err := c.aimAt(t.Context(), adminEndpoint{cluster: "A", brokerHost: "localhost", listen: listen})
		if got := strings.Join(network.urls, " "); got != want {
			t.Errorf("%s: the token went to %q, want %q; the error is %v", listen, got, want, err)
		}
	}
	f("http://admin.invalid:1", "", "https://admin.invalid:1")
	f("http://0.0.0.0:1", "", "http://localhost:1")
	f("https://admin.invalid:1", "http://admin.invalid:2", "https://admin.invalid:1")
	f("https://admin.invalid:1", "https://admin.invalid:2", "https://admin.invalid:1 https://admin.invalid:2")
}
