package auth

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"millrace/access/acl"
	"millrace/access/scram"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// fixture is a Service that follows a cluster state without Raft.
type fixture struct {
	*Service
	t        *testing.T
	machine  *cluster.Machine
	log      strings.Builder // includes the audit log
	catchUp  func()          // runs once, at the next barrier
	listener Origin
}

func newFixture(t *testing.T, settings config.Access) *fixture {
	f := &fixture{t: t, machine: cluster.NewMachine(), listener: OriginOf("L", "192.0.2.1:5000")}
	log := slog.New(slog.NewTextHandler(&f.log, nil))
	f.Service = New(Options{Config: settings, Image: f.machine.Image, Logger: log, Audit: log, CatchUp: func(context.Context) {
		if pending := f.catchUp; pending != nil {
			f.catchUp = nil
			pending()
		}
	}})
	t.Cleanup(f.Close)
	f.machine.OnChange(f.Apply)
	f.commit(cluster.RaiseLevel{Level: cluster.LevelMax})
	return f
}

func (f *fixture) commit(c cluster.Command) {
	f.t.Helper()
	if _, err := f.machine.Apply(c.AppendCommand(nil)); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) setPassword(user string, m scram.Mechanism, password string) {
	change := cluster.UserChange{Name: user, Set: []scram.Credential{scram.New(m, password)}}
	f.commit(cluster.AlterUsers{Secret: "decoys", Changes: []cluster.UserChange{change}})
}

func (f *fixture) deleteUser(user string, m scram.Mechanism) {
	f.commit(cluster.AlterUsers{Changes: []cluster.UserChange{{Name: user, Delete: []scram.Mechanism{m}}}})
}

// ruleOnReading adds an ACL on reading a topic.
func (f *fixture) ruleOnReading(topic string, permission acl.Permission, principal, host string) {
	f.commit(cluster.AlterACLs{Rules: []acl.Rule{{Principal: principal, Host: host, Name: topic, Resource: acl.Topic, Pattern: acl.Literal,
		Operation: acl.Read, Permission: permission}}})
}

// login checks a password, and fails the test unless the error is want.
func (f *fixture) login(user, password string, want error) *Session {
	f.t.Helper()
	session, err := f.LoginPassword(f.t.Context(), f.listener, user, password)
	if err != want || (session == nil) != (err != nil) {
		f.t.Fatalf("login of %s with %q: session %v, error %v, want %v", user, password, session != nil, err, want)
	}
	return session
}

func (f *fixture) wantLogged(text string, times int) {
	f.t.Helper()
	if got := strings.Count(f.log.String(), text); got != times {
		f.t.Errorf("%q is logged %d times, want %d:\n%s", text, got, times, &f.log)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
