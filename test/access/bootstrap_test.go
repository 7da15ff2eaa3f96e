package access

import (
	"maps"
	"strings"
	"testing"

	"millrace/access/scram"
	"millrace/meta/config"
	"millrace/test/brokertest"
)

// loginsOn are the settings with which the Helm chart turns logins on.
var loginsOn = []string{authorizer, useSASL, mechanisms, "super.users=User:admin", "millrace.bootstrap.admin.password=" + password}

// restartWith starts a node again with other settings of access.
func restartWith(t *testing.T, n *brokertest.Node, settings ...string) *fixture {
	t.Helper()
	n.Stop(t)
	for name := range settingsOf(append(loginsOn, config.SecurityDowngrade)...) {
		delete(n.Settings, name)
	}
	maps.Copy(n.Settings, settingsOf(settings...))
	n.Restart(t)
	return &fixture{T: t, broker: n.Broker}
}

// wantNoAdmin checks that the start has not created the user admin, and has said so.
func (f *fixture) wantNoAdmin() {
	f.Helper()
	f.codes(logIn(f.dial(), "admin", password), 58)
	brokertest.Eventually(f, "the missing user is logged", func() bool {
		return strings.Contains(f.broker.Log(), "a bootstrap user does not exist")
	})
}

func (f *fixture) deleteUser(name string, mechanisms ...scram.Mechanism) {
	f.Helper()
	root := f.broker.DialLocal(f)
	for _, m := range mechanisms {
		request := brokertest.DeleteUserRequest(name)
		request.Deletions[0].Mechanism = int8(m)
		f.codes(root.Request(request, 0), 0)
	}
}

func TestS66AdminIsCreatedOnce(t *testing.T) {
	t.Parallel()
	n := brokertest.NewCluster(t, 1).Node(1)
	n.List, n.PeerAddr = "", "" // a single broker
	n.Restart(t)
	n.Request(t, brokertest.SetPasswordRequest("app", password, scram.SHA256), 0)

	f := restartWith(t, n, loginsOn...)
	f.as("admin")
	f.as("app")
	f.deleteUser("admin", scram.SHA256, scram.SHA512)
	restartWith(t, n, loginsOn...).wantNoAdmin()

	restartWith(t, n, config.SecurityDowngrade+"=true")
	restartWith(t, n)
	restartWith(t, n, loginsOn...).wantNoAdmin()

	f.deleteUser("app", scram.SHA256)
	restartWith(t, n, loginsOn...).wantNoAdmin()
}

func TestS66AdminStaysDeletedInACluster(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	c := brokertest.NewCluster(t, 3)
	c.Start(t)
	c.Node(1).Request(t, brokertest.SetPasswordRequest("app", password, scram.SHA256), 0)

	f := restartWith(t, c.Node(1), loginsOn...)
	f.as("admin")
	f.deleteUser("admin", scram.SHA256, scram.SHA512)
	restartWith(t, c.Node(2), loginsOn...).wantNoAdmin()
}
