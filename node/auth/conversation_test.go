package auth

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	client "github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/access/acl"
	"millrace/access/sasl"
	"millrace/access/scram"
	"millrace/access/token/tokentest"
	"millrace/meta/config"
)

// loginSCRAM runs franz-go's side of SCRAM-SHA-256, and calls between after the challenge.
func (f *fixture) loginSCRAM(user, password string, between func()) (challenge string, session *Session, err error) {
	f.t.Helper()
	ctx, c := f.t.Context(), f.Converse(f.listener, scram.SHA256.String(), nil)
	peer, message, err := client.Auth{User: user, Pass: password}.AsSha256Mechanism().Authenticate(ctx, "")
	if err != nil {
		f.t.Fatal(err)
	}
	reply, session, err := c.Step(ctx, message)
	if err != nil || session != nil {
		f.t.Fatalf("the first message of %s ended the conversation: %v", user, err)
	}
	challenge = string(reply)
	_, message, err = peer.Challenge(reply)
	if err != nil {
		f.t.Fatal(err)
	}
	between()
	reply, session, err = c.Step(ctx, message)
	if err == nil {
		if done, _, err := peer.Challenge(reply); !done || err != nil {
			f.t.Errorf("the client refuses the server's signature: %v", err)
		}
	}
	return challenge, session, err
}

func TestSCRAM(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "right")
	f.setPassword("bob", scram.SHA512, "right")
	try := func(what, user, password string, between func(), want error) {
		t.Helper()
		_, session, err := f.loginSCRAM(user, password, between)
		equal(t, what, err, want)
		equal(t, what+": has a session", session != nil, want == nil)
	}
	try("right password", "alice", "right", func() {}, nil)
	try("wrong password", "alice", "wrong", func() {}, ErrCredentials)
	try("unknown user", "carol", "right", func() {}, ErrCredentials)
	try("password of the other mechanism", "bob", "right", func() {}, ErrCredentials)
	try("changed after the challenge", "alice", "right", func() { f.setPassword("alice", scram.SHA256, "new") }, ErrCredentials)
	try("deleted after the challenge", "alice", "new", func() { f.deleteUser("alice", scram.SHA256) }, ErrCredentials)
}

func TestChallengeDoesNotTellWhetherAUserExists(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "right")
	salt := func(user string) string {
		challenge, _, _ := f.loginSCRAM(user, "wrong", func() {})
		_, saltAndIterations, _ := strings.Cut(challenge, ",")
		return saltAndIterations
	}
	decoy := salt("bob")
	equal(t, "the second time", salt("bob"), decoy)
	equal(t, "length", len(decoy), len(salt("alice")))
	equal(t, "unknown users share a salt", decoy == salt("carol"), false)
}

func TestMalformedMessageIsAFailedLogin(t *testing.T) {
	f := newFixture(t, config.Access{})
	for _, mechanism := range []string{sasl.Plain, sasl.OAuthBearer, scram.SHA512.String()} {
		if _, session, err := f.Converse(f.listener, mechanism, nil).Step(t.Context(), []byte("nonsense")); err == nil || session != nil {
			t.Errorf("%s accepts nonsense", mechanism)
		}
	}
	equal(t, "failures", f.Metrics.LoginsFailed.Load(), 3)
}

func TestRenewalKeepsTheUser(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "a")
	f.setPassword("bob", scram.SHA256, "b")
	previous := f.login("alice", "a", nil)
	for message, want := range map[string]error{"\x00alice\x00a": nil, "\x00bob\x00b": errOtherUser} {
		_, session, err := f.Converse(f.listener, sasl.Plain, previous).Step(t.Context(), []byte(message))
		equal(t, "error", err, want)
		equal(t, "has a session", session != nil, want == nil)
	}
}

// withTokens returns a fixture whose listener accepts the issuer's tokens, for an hour at most.
func withTokens(t *testing.T) (*fixture, *tokentest.Issuer, string) {
	issuer, keys := tokentest.New("key"), filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, issuer.KeySet(), 0o600); err != nil {
		t.Fatal(err)
	}
	return newFixture(t, config.Access{Authorizer: true, Logins: map[string]config.Login{"L": {
		Lifetimes: map[string]time.Duration{sasl.OAuthBearer: time.Hour},
		OAuth:     &config.OAuth{KeysURL: "file:" + keys, KeysRefresh: time.Hour, SubjectClaim: "sub", GroupsClaim: "groups"},
	}}}), issuer, keys
}

func bearer(authorizationID, token string) []byte {
	return []byte("n," + authorizationID + ",\x01auth=Bearer " + token + "\x01\x01")
}

func (f *fixture) loginToken(token string) *Session {
	f.t.Helper()
	_, session, err := f.Converse(f.listener, sasl.OAuthBearer, nil).Step(f.t.Context(), bearer("", token))
	if session == nil {
		f.t.Fatalf("the token is refused: %v\n%s", err, &f.log)
	}
	return session
}

func TestSessionEndsWithItsTokenOrTheListenersLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock is simulated
		f, issuer, _ := withTokens(t)
		for valid, want := range map[time.Duration]time.Duration{time.Minute: time.Minute, 24 * time.Hour: time.Hour} {
			session := f.loginToken(issuer.Token(map[string]any{"exp": time.Now().Add(valid).Unix()}))
			equal(t, "lifetime", time.Until(session.Expires()), want)
		}
	})
}

func TestTokenIsRefusedInTwoSteps(t *testing.T) {
	f, issuer, _ := withTokens(t)
	for what, message := range map[string][]byte{
		"foreign key":    bearer("", tokentest.New("key").Token(nil)),
		"expired":        bearer("", issuer.Token(map[string]any{"exp": 1})),
		"another's name": bearer("a=bob", issuer.Token(nil)),
	} {
		c := f.Converse(f.listener, sasl.OAuthBearer, nil)
		reply, session, err := c.Step(t.Context(), message)
		if string(reply) != `{"status":"invalid_token"}` || session != nil || err != nil {
			t.Errorf("%s: reply %q, session %v, error %v", what, reply, session != nil, err)
		}
		_, _, err = c.Step(t.Context(), bearer("", issuer.Token(nil)))
		equal(t, what+", then a good token", err, errToken)
	}
}

func TestTokenWithoutKeysCanBeRetried(t *testing.T) {
	f, issuer, keys := withTokens(t)
	if err := os.Remove(keys); err != nil {
		t.Fatal(err)
	}
	_, _, err := f.Converse(f.listener, sasl.OAuthBearer, nil).Step(t.Context(), bearer("", issuer.Token(nil)))
	equal(t, "busy", errors.Is(err, ErrBusy), true)
	if err := f.CheckKeys(t.Context()); err == nil || !strings.Contains(err.Error(), "listener L") {
		t.Errorf("CheckKeys: %v", err)
	}
}

func TestGroupsOfATokenHaveRights(t *testing.T) {
	f, issuer, _ := withTokens(t)
	f.ruleOnReading("orders", acl.Allow, "Group:billing", "*")
	f.ruleOnReading("orders", acl.Deny, "Group:interns", "*")
	f.ruleOnReading("news", acl.Allow, "Group:*", "*")
	stamps := map[Stamp]bool{}
	try := func(orders, news bool, groups ...string) {
		t.Helper()
		session := f.loginToken(issuer.Token(map[string]any{"groups": append([]string{}, groups...)}))
		equal(t, "reads orders", session.Authorize(acl.Read, acl.Topic, "orders"), orders)
		equal(t, "reads news", session.Authorize(acl.Read, acl.Topic, "news"), news)
		equal(t, "has the stamp of other groups", stamps[session.Stamp()], false)
		stamps[session.Stamp()] = true
	}
	try(false, false)
	try(true, true, "billing")
	try(false, true, "billing", "interns")
	f.wantLogged("ACLs match no client", 0)
}

func TestConversationNamesOnlyUsersThatExist(t *testing.T) {
	f := newFixture(t, config.Access{Logins: map[string]config.Login{"L": {Passwords: map[string]config.Secret{"carol": "right"}}}})
	f.setPassword("alice", scram.SHA256, "right")
	for claimed, want := range map[string]string{"alice": "alice", "carol": "carol", "a password": ""} {
		messages := map[string]string{sasl.Plain: "\x00" + claimed + "\x00wrong", scram.SHA256.String(): "n,,n=" + claimed + ",r=nonce"}
		for mechanism, message := range messages {
			c := f.Converse(f.listener, mechanism, nil)
			c.Step(t.Context(), []byte(message))
			equal(t, mechanism+": the user of "+claimed, c.User(), want)
		}
	}
}
