package cli

import (
	"strings"
	"syscall"
	"testing"
)

func TestForgottenConfigDoesNotOpenTheBroker(t *testing.T) {
	s := newSecured(t)
	// The last setting makes a start fail if it gets past the check.
	const bare = "serve --data-dir DIR/data --listen 127.0.0.1:0 --set millrace.admin.listen= --set millrace.audit.log=DIR/no/file"
	const refused, passed = ".*--config FILE.*millrace.security.downgrade=true", "millrace.audit.log: "
	const downgrade = "--set=millrace.security.downgrade=true"

	s.serve("--listen=127.0.0.1:0", "--set=advertised.listeners=", "--set=super.users=User:ANONYMOUS").end(syscall.SIGTERM)
	s.want(1, passed, "", bare)

	s.serve().end(syscall.SIGKILL)
	s.want(1, passed, "", bare+" "+downgrade) // a failed start changes nothing
	s.want(1, "last run with ACLs"+refused, "", bare)
	s.want(1, "last run with logins"+refused, "", bare+" --config DIR/broker.properties --set "+
		"advertised.listeners=") // the authorizer stays

	s.serve("--set=authorizer.class.name=", downgrade).end(syscall.SIGTERM)
	s.want(1, "last run with logins"+refused, "", bare)
	s.write("data/secured.json", "{")
	s.want(1, refused, "", bare)

	serve(t, s.dir+"/data", downgrade).end(syscall.SIGTERM)
	s.want(1, passed, "", bare)
}

func TestDynamicConfigDoesNotCloseOnlyTheKafkaPort(t *testing.T) {
	s := newSecured(t)
	s.write("tls.properties", s.read("client.properties"), "security.protocol=SSL")
	serve(t, s.dir+"/data", "--listen", "SSL://"+s.host+":21092",
		"--set", "ssl.keystore.location="+s.dir+"/broker.pem", "--set", "ssl.truststore.location="+s.dir+"/ca.pem")
	s.want(1, "would stay open", "", "config set broker 1 listener.name.ssl.ssl.client.auth=required @tls")
	s.want(0, "", "", "config set broker 1 listener.name.ssl.ssl.client.auth=requested @tls")
}

func TestHalfSecuredBrokerWarns(t *testing.T) {
	s := newSecured(t)
	c := s.serve("--listen=127.0.0.1:0,SASL_SSL://127.0.0.1:0", "--set=advertised.listeners=SASL_SSL://other.invalid:1",
		"--set=super.users=User:ANONYMOUS")
	for _, warning := range []string{"clients without a login may do everything", "lacks the advertised name"} {
		if !strings.Contains(c.text(), warning) {
			t.Errorf("no warning %q:\n%s", warning, c.text())
		}
	}
}
