package cli

import (
	"crypto/tls"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"millrace/cmd/clientconfig"
	"millrace/test/brokertest"
)

func TestTopAndPageOverHTTPS(t *testing.T) {
	s := newSecured(t)
	address := s.host + ":9644"
	listen := "millrace.admin.listen=https://" + address
	if !strings.Contains(s.read("broker.properties"), listen+"\n") {
		t.Errorf("broker.properties lacks %s", listen)
	}
	c := s.serve("--set", listen, "--set", "listener.name.https.ssl.client.auth=requested",
		"--set", "ssl.truststore.location="+s.dir+"/ca.pem",
		"--set", "listener.name.https.ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/")
	s.want(0, "", "", "secure --dir DIR --client anna")
	s.write("anna.properties", s.read("client.properties"), "security.protocol=SSL", "ssl.keystore.location="+s.dir+"/client-anna.pem")
	s.write("nobody.properties", s.read("client.properties"), "security.protocol=SSL")
	s.write("wrong.properties", s.read("client.properties"), "sasl.username=admin", "sasl.password=wrong")
	s.want(0, "", "", "topic create orders @admin")
	s.want(0, "", "", "topic create wages @admin")
	s.want(0, "", "", "acl allow --user anna --producer --topic orders @admin")

	s.want(0, `(?s)2 topics.*wages.*CLIENT`, "", "top --interval 1s @admin")
	s.want(0, `1 topic,.*\n.*DESCRIBE.*\n\nTOPIC.*\norders.*\n\nGROUP`, "", "top --interval 1s @anna")
	s.want(1, "needs a login", "", "top @nobody")
	s.want(1, "invalid user name or password", "", "top @wrong")
	s.want(1, "ssl.truststore.location", "", "top --timeout 1m --admin https://"+address)
	s.want(1, "listener HTTPS", "", "config set broker 1 listener.name.https.ssl.keystore.location=DIR/missing.pem @admin")

	admin, err := clientconfig.Load(s.dir+"/admin.properties", nil)
	if err != nil {
		t.Fatal(err)
	}
	s.want(0, "", "", "secure --dir DIR --renew")
	renewed, _ := tls.LoadX509KeyPair(s.dir+"/broker.pem", s.dir+"/broker.pem")
	c.cmd.Process.Signal(syscall.SIGHUP)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: admin.TLS, DisableKeepAlives: true}}
	brokertest.Eventually(t, "the renewed certificate", func() bool {
		resp, err := client.Post("https://"+address+"/api/login", "application/json",
			strings.NewReader(`{"user":"admin","password":"`+string(admin.Password)+`"}`))
		if err != nil || !strings.Contains(resp.Header.Get("Set-Cookie"), "HttpOnly; Secure; SameSite=Strict") {
			t.Fatal(resp, err)
		}
		resp.Body.Close()
		return resp.TLS.PeerCertificates[0].Equal(renewed.Leaf)
	})
}
