package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"millrace/access/acl"
	"millrace/access/principal"
	"millrace/access/scram"
	"millrace/internal/fields"
	"millrace/meta/config"
)

func TestWhoMayRead(t *testing.T) {
	f := newFixture(t, config.Access{Authorizer: true, SuperUsers: []string{"User:root"}})
	alice := f.Assume("alice", f.listener)
	reads := func(who string, s *Session, want bool) {
		t.Helper()
		equal(t, who, s.Authorize(acl.Read, acl.Topic, "orders"), want)
	}
	reads("without a rule", alice, false)
	f.ruleOnReading("orders", acl.Allow, "User:alice", "192.0.2.1")
	reads("a session older than the rule", alice, true)
	reads("from that host over IPv6", f.Assume("alice", OriginOf("L", "[::ffff:192.0.2.1]:1")), true)
	reads("from another host", f.Assume("alice", OriginOf("L", "192.0.2.2:1")), false)
	reads("another user", f.Assume("bob", f.listener), false)

	f.ruleOnReading("orders", acl.Deny, "User:*", "*")
	reads("denied", alice, false)
	reads("a super user", f.Assume("root", f.listener), true)
	reads("the broker", f.Internal(), true)
	reads("a user with the broker's name", f.Assume(f.Internal().User(), f.listener), false)

	equal(t, "denials", f.Metrics.Denials.Load(), 5)
	f.wantLogged("msg=denied principal=User:bob", 1)
	equal(t, "a list is filtered", alice.Rights().Allows(acl.Read, acl.Topic, "orders"), false)
	equal(t, "denials after filtering", f.Metrics.Denials.Load(), 5)
}

func TestWithoutAnAuthorizerEverybodyMayRead(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.ruleOnReading("orders", acl.Deny, "User:*", "*")
	for _, session := range []*Session{nil, f.Assume(Anonymous, f.listener)} {
		equal(t, "reads", session.Authorize(acl.Read, acl.Topic, "orders"), true)
		equal(t, "user", session.User(), Anonymous)
		equal(t, "super, revoked or expiring", session.Super() || session.Revoked() || !session.Expires().IsZero(), false)
	}
}

func TestStampChangesWhenRightsMay(t *testing.T) {
	f := newFixture(t, config.Access{Authorizer: true})
	alice := f.Assume("alice", f.listener)
	before := alice.Stamp()
	equal(t, "another connection", f.Assume("alice", f.listener).Stamp() == before, true)
	equal(t, "another user", f.Assume("bob", f.listener).Stamp() == before, false)
	equal(t, "another host", f.Assume("alice", OriginOf("L", "192.0.2.2:1")).Stamp() == before, false)
	var told Stamp
	f.OnChange(func() { told = alice.Stamp() })
	f.ruleOnReading("orders", acl.Allow, "User:alice", "*")
	equal(t, "after a new rule", alice.Stamp() == before, false)
	equal(t, "what a watcher sees", told, alice.Stamp())
}

func TestDeletedUserIsRevokedForGood(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "old")
	byPassword, byCertificate := f.login("alice", "old", nil), f.Assume("alice", f.listener)
	r := fields.New(byPassword.Append(nil))
	stored := f.ParseSession(&r)
	equal(t, "stamp of the stored session", stored.Stamp(), byPassword.Stamp())
	revoked := func(when string, want bool) {
		t.Helper()
		equal(t, when, byPassword.Revoked(), want)
		equal(t, when+", stored", stored.Revoked(), want)
		equal(t, when+", by certificate", byCertificate.Revoked(), false)
	}
	f.setPassword("alice", scram.SHA256, "new")
	revoked("after a new password", false)
	f.deleteUser("alice", scram.SHA256)
	revoked("after the deletion", true)
	f.setPassword("alice", scram.SHA256, "old")
	revoked("with a new user of that name", true)
}

func TestCertificateIsMappedByItsListenersRules(t *testing.T) {
	rules, err := principal.ParseRules("RULE:^CN=([^,]*)$/$1/L")
	if err != nil {
		t.Fatal(err)
	}
	keep, _ := principal.ParseRules("DEFAULT")
	f := newFixture(t, config.Access{Logins: map[string]config.Login{"L": {MappingRules: rules}, "": {MappingRules: keep}}})
	try := func(listener string, subject pkix.Name, want string) {
		t.Helper()
		raw, _ := asn1.Marshal(subject.ToRDNSequence())
		session, err := f.LoginCertificate(Origin{Listener: listener}, &x509.Certificate{RawSubject: raw})
		if (err != nil) != (want == "") || err == nil && session.User() != want {
			t.Errorf("%s on %s: user %s, error %v, want %q", subject, listener, session.User(), err, want)
		}
	}
	try("L", pkix.Name{CommonName: "Alice"}, "alice")
	try("L", pkix.Name{Organization: []string{"example"}}, "")
	try("HTTPS", pkix.Name{CommonName: "Alice"}, "CN=Alice")
}

func TestRuleThatMatchesNobodyIsLoggedOnce(t *testing.T) {
	f := newFixture(t, config.Access{Authorizer: true})
	f.ruleOnReading("orders", acl.Deny, "Group:interns", "*") // no listener takes groups from tokens
	f.ruleOnReading("orders", acl.Allow, "User:alice", "*")
	f.wantLogged("ACLs match no client", 1)
}
