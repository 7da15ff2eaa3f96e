package cli

import (
	"syscall"
	"testing"
)

func TestForgottenConfigDoesNotOpenTheBroker(t *testing.T) {
	s := newSecured(t)
	// The last setting ends a start that gets past the check.
	const bare = "serve --data-dir DIR/data --listen 127.0.0.1:0 --set millrace.admin.listen= --set millrace.audit.log=DIR/no/file"
	const refused, passed = ".*--config FILE.*millrace.security.downgrade=true", "millrace.audit.log: "
	const downgrade = "--set=millrace.security.downgrade=true"

	s.serve("--listen=127.0.0.1:0", "--set=advertised.listeners=", "--set=super.users=User:ANONYMOUS").end(syscall.SIGTERM)
	s.want(1, passed, "", bare)

	s.serve().end(syscall.SIGKILL)
	s.want(1, passed, "", bare+" "+downgrade) // a failed start changes nothing
	s.want(1, "last run with ACLs"+refused, "", bare)

	s.serve("--set=authorizer.class.name=", downgrade).end(syscall.SIGTERM)
	s.want(1, "last run with logins"+refused, "", bare)
	s.write("data/secured.json", "{")
	s.want(1, refused, "", bare)

	serve(t, s.dir+"/data", downgrade).end(syscall.SIGTERM)
	s.want(1, passed, "", bare)
}
