package access

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/certs/certstest"
	"millrace/access/scram"
	"millrace/access/token/tokentest"
	"millrace/test/brokertest"

	client "github.com/twmb/franz-go/pkg/sasl/scram"
)

func TestS01S02S03S04OnlyTheLoginComesBeforeTheLogin(t *testing.T) {
	f := start(t)
	for key, span := range f.root.Versions() {
		if key != 17 && key != 18 {
			closes(f.dial(), key, span[1])
			c := f.dial()
			c.Alive()
			closes(c, key, span[1])
		}
	}
	c := f.dial()
	c.SendFrame(brokertest.Hex(t, brokertest.F1))
	f.codes(c.Receive(new(kmsg.ApiVersionsRequest), brokertest.Correlation), 35)
	c.Alive()
	closes(c, 18, 4)

	c = f.dial()
	handshake(c, "PLAIN")
	f.codes(c.Request(new(kmsg.ListGroupsRequest), 4), 34)
	closes(c, 17, 1)
	c = f.dial()
	handshake(c, "PLAIN")
	closes(c, 0, 9)

	for _, mechanism := range []string{"GSSAPI", "plain", "OAUTHBEARER"} {
		c = f.dial()
		resp := handshake(c, mechanism).(*kmsg.SASLHandshakeResponse)
		f.codes(resp, 33)
		f.equal(resp.SupportedMechanisms, "[PLAIN SCRAM-SHA-256 SCRAM-SHA-512]")
		closes(c, 17, 1)
	}
}

func TestS05S06S07Plain(t *testing.T) {
	f := start(t)
	for _, c := range []*brokertest.Conn{f.root, f.as("alice")} {
		f.codes(handshake(c, "PLAIN"), 34)
		f.codes(authenticate(c, "x"), 34)
		c.Alive()
	}
	for _, user := range []string{"alice", "bob", "nobody"} { // alice's password is cached
		c, began := f.dial(), time.Now()
		resp := logIn(c, user, "wrong")
		f.codes(resp, 58)
		f.equal(*resp.ErrorMessage, "Authentication failed: invalid user name or password")
		f.equal(time.Since(began) >= 100*time.Millisecond, true)
		closes(c, 17, 1)
	}
	c := f.dial()
	handshake(c, "PLAIN")
	f.codes(authenticate(c, "admin\x00alice\x00"+password), 58)
	closes(c, 17, 1)
}

func TestS08BareMessagesAfterHandshakeV0(t *testing.T) {
	f := start(t)
	send := func(password string) *brokertest.Conn {
		c := f.dial()
		f.codes(minimal(c, 17, 0, brokertest.Topic{}), 0)
		c.SendFrame(brokertest.Sized([]byte("size\x00alice\x00" + password)))
		return c
	}
	c, size := send(password), []byte("size")
	io.ReadFull(c.NetConn, size)
	f.equal(size, "[0 0 0 0]")
	f.equal(len(metadata(c).Brokers), 1)
	send("wrong").MustClose()
}

func TestS09S10PipeliningAndFrameSize(t *testing.T) {
	f := start(t)
	topic := f.topic("t")
	for _, tried := range []string{"wrong", password} {
		c, frames := f.dial(), []byte(nil)
		requests := []kmsg.Request{
			brokertest.Minimal(17, 1, topic),
			&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00admin\x00" + tried)},
			brokertest.Minimal(0, 9, topic),
		}
		for i, req := range requests {
			frames = append(frames, brokertest.FrameOf(req, req.GetVersion(), int32(i), nil)...)
		}
		c.SendFrame(frames)
		f.codes(c.Receive(requests[0], 0), 0)
		c.Receive(requests[1], 1)
		if tried == password {
			f.codes(c.Receive(requests[2], 2), 0)
		} else {
			c.MustClose()
		}
	}
	f.equal(f.root.LogEnd(topic, 0), 1)
	c := f.dial()
	c.SendFrame([]byte{0, 8, 0, 1})
	c.MustClose()
	f.equal(strings.Contains(f.broker.Log(), "no SASL login within"), false)
	f.codes(f.as("admin").Produce(topic, 0, batch(524_289)), 0)
}

// scramLogIn runs franz-go's side of SCRAM, and calls between in the middle of the exchange.
func (f *fixture) scramLogIn(m scram.Mechanism, user, password string, between func()) (salt string, code int16) {
	f.Helper()
	c, mechanism := f.dial(), client.Auth{User: user, Pass: password}.AsSha256Mechanism()
	if m == scram.SHA512 {
		mechanism = client.Auth{User: user, Pass: password}.AsSha512Mechanism()
	}
	handshake(c, m.String())
	session, message, _ := mechanism.Authenticate(f.Context(), "")
	challenge := authenticate(c, string(message)).SASLAuthBytes
	_, message, err := session.Challenge(challenge)
	f.equal(err, nil)
	if between != nil {
		between()
	}
	last := authenticate(c, string(message))
	_, _, err = session.Challenge(last.SASLAuthBytes)
	f.equal(err == nil, last.ErrorCode == 0)
	_, salt, _ = strings.Cut(string(challenge), ",s=")
	return salt, last.ErrorCode
}

func TestS11SCRAMHidesWhoExists(t *testing.T) {
	f := start(t)
	try := func(m scram.Mechanism, user, password string, want int16) string {
		t.Helper()
		salt, code := f.scramLogIn(m, user, password, nil)
		f.equal(code, want)
		return salt
	}
	f.root.Request(brokertest.SetPasswordRequest("x,=y", "p", scram.SHA512), 0)
	try(scram.SHA256, "alice", password, 0)
	try(scram.SHA512, "alice", password, 58)
	known, decoy := try(scram.SHA256, "alice", "wrong", 58), try(scram.SHA256, "nobody", password, 58)
	f.equal(len(decoy), len(known))
	_, code := f.scramLogIn(scram.SHA256, "bob", password, func() { f.root.Request(brokertest.DeleteUserRequest("bob"), 0) })
	f.equal(code, 58)
	f.broker.Stop(t)
	f.broker.Restart(t)
	f.equal(try(scram.SHA256, "nobody", password, 58), decoy)
	try(scram.SHA512, "x,=y", "p", 0)
	try(scram.SHA256, "bob", password, 58) // a deleted bootstrap user stays deleted
}

func TestS13S14S15ManagingUsers(t *testing.T) {
	f := start(t)
	set := func(name string, mechanism int8, iterations int32) *kmsg.AlterUserSCRAMCredentialsRequest {
		req := brokertest.SetPasswordRequest(name, "p", scram.SHA256)
		req.Upsertions[0].Mechanism, req.Upsertions[0].Iterations = mechanism, iterations
		return req
	}
	f.codes(f.root.Request(set("u", 1, 4095), 0), 93)
	f.codes(f.root.Request(set("u", 1, 16385), 0), 93)
	f.codes(f.root.Request(set("u", 3, 4096), 0), 33)
	f.codes(f.root.Request(set("", 1, 4096), 0), 93)
	f.codes(f.root.Request(brokertest.DeleteUserRequest("u"), 0), 91)
	both := set("alice", 2, 4096)
	both.Deletions = brokertest.DeleteUserRequest("alice").Deletions
	f.codes(f.root.Request(both, 0), 92)

	describe := new(kmsg.DescribeUserSCRAMCredentialsRequest)
	all := f.root.Request(describe, 0).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results
	f.equal(len(all), 3)
	f.equal(all[1].CredentialInfos, []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{{Mechanism: 1, Iterations: 4096}})
	describe.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "bob"}, {Name: "u"}, {Name: "bob"}}
	f.codes(f.root.Request(describe, 0), 0, 92, 91)

	f.only("alter cluster")
	alice := f.as("alice")
	f.codes(alice.Request(set("bob", 1, 4096), 0), 0)
	f.codes(alice.Request(set("admin", 2, 4096), 0), 31)
	f.codes(alice.Request(brokertest.DeleteUserRequest("admin"), 0), 31)
}

// changesCountAtOnce makes changes at one broker and observes them at another, which may be the same.
func changesCountAtOnce(at, seen *fixture) {
	alice, bob := seen.as("alice"), seen.as("bob")
	for i := range 3 {
		at.codes(at.root.Request(brokertest.SetPasswordRequest("alice", fmt.Sprint(i), scram.SHA256), 0), 0)
		at.codes(logIn(seen.dial(), "alice", fmt.Sprint(i)), 0)
	}
	at.codes(logIn(seen.dial(), "alice", password), 58)
	alice.Alive()
	at.codes(at.root.Request(brokertest.DeleteUserRequest("alice"), 0), 0)
	alice.MustClose()
	at.only("describe topic t User:bob")
	at.codes(metadata(bob, "t", "u").Topics, 3, 29)
}

func TestS16S17ChangedAndDeletedUsers(t *testing.T) {
	f := start(t)
	changesCountAtOnce(f, f)
}

func TestS16S17InACluster(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600)
	c := brokertest.NewCluster(t, 3, authorizer, useSASL, mechanisms, bootstrap(), "millrace.cluster.secret.file="+secret)
	for _, n := range c.Nodes {
		n.Spawn(t)
	}
	var nodes []*fixture
	for _, n := range c.Nodes {
		n.AwaitReady(t)
		nodes = append(nodes, &fixture{t, n.Broker, n.DialLocal(t)})
	}
	changesCountAtOnce(nodes[0], nodes[1])
	topic := nodes[0].topic("hidden")
	salts := map[string]bool{}
	for _, f := range append(nodes, &fixture{T: t, broker: c.Add(t).Broker}) {
		bob := f.as("bob")
		f.codes(metadata(bob, "t").Topics, 3)
		produced, fetched := minimal(bob, 0, 12, topic).(*kmsg.ProduceResponse), minimal(bob, 1, 16, topic).(*kmsg.FetchResponse)
		f.codes(produced, 29)
		f.codes(fetched, 0, 29)
		f.equal(len(produced.Brokers)+len(fetched.Brokers), 0) // no leader hints
		salt, _ := f.scramLogIn(scram.SHA256, "alice", password, nil)
		salts[salt] = true
	}
	nodes[0].equal(len(salts), 1)
}

func TestS18S19Tokens(t *testing.T) {
	issuer, keys := tokentest.New("k"), filepath.Join(t.TempDir(), "keys")
	os.WriteFile(keys, issuer.KeySet(), 0o600)
	f := start(t, "sasl.enabled.mechanisms=OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file://"+keys, "sasl.oauthbearer.expected.issuer=issuer",
		"listener.name.plaintext.oauthbearer.sasl.oauthbearer.expected.audience=x,millrace", "connection.failed.authentication.delay.ms=0")
	send := func(token string) (*brokertest.Conn, *kmsg.SASLAuthenticateResponse) {
		c := f.dial()
		handshake(c, "OAUTHBEARER")
		return c, authenticate(c, "n,,\x01auth=Bearer "+token+"\x01\x01")
	}
	f.only("describe topic t")
	c, resp := send(issuer.Token(nil))
	f.equal(resp.SessionLifetimeMillis > 3_400_000 && resp.SessionLifetimeMillis <= 3_600_000, true)
	f.codes(metadata(c, "t", "u").Topics, 3, 29)
	bad := []string{"garbage", tokentest.New("k").Token(nil), "eyJhbGciOiJub25lIn0." + strings.Split(issuer.Token(nil), ".")[1] + "."}
	now := time.Now().Unix()
	for _, claims := range []map[string]any{{"exp": now - 60}, {"exp": nil},
		{"nbf": now + 900}, {"iss": "other"}, {"aud": "other"}, {"aud": nil}, {"sub": ""}} {
		bad = append(bad, issuer.Token(claims))
	}
	for _, token := range bad {
		c, resp = send(token)
		f.codes(resp, 0)
		f.equal(string(resp.SASLAuthBytes), `{"status":"invalid_token"}`)
		f.codes(authenticate(c, "\x01"), 58)
		closes(c, 17, 1)
	}
}

func TestS20S21S22Reauthentication(t *testing.T) {
	f := start(t, "listener.name.plaintext.plain.connections.max.reauth.ms=300")
	c, expired := f.as("alice"), f.as("alice")
	lifetime := logIn(c, "alice", password).SessionLifetimeMillis
	f.equal(lifetime > 0 && lifetime <= 300, true)
	over := time.After(300 * time.Millisecond)
	for user, tried := range map[string]string{"admin": password, "alice": "wrong"} {
		c := f.as("alice")
		f.codes(logIn(c, user, tried), 58)
		closes(c, 3, 9)
	}
	f.codes(handshake(f.as("alice"), "SCRAM-SHA-256"), 33)
	<-over
	closes(expired, 3, 9)
	f.codes(logIn(c, "alice", password), 0)

	poll := brokertest.FetchRequest(11, 3_600_000, f.topic("t"), brokertest.FetchFrom{})
	c = f.as("admin")
	if _, err := c.TryReceive(poll, c.Send(poll, 11), brokertest.Patience); err != nil && err != brokertest.ErrClosed {
		t.Errorf("a long poll outlives the login: %v", err)
	}
}

func TestS27S28CertificatePrincipal(t *testing.T) {
	ca := certstest.New(t)
	f := start(t, "listener.security.protocol.map=PLAINTEXT:SSL",
		"ssl.keystore.location="+ca.Keystore(ca.Server()), "ssl.truststore.location="+ca.File,
		"ssl.client.auth=requested", "ssl.principal.mapping.rules=RULE:CN=(A.*)/$1/L")
	dial := func(own ...tls.Certificate) *brokertest.Conn {
		c, settings := f.dial(), ca.ClientConfig(own...)
		settings.ServerName = "localhost"
		c.NetConn = tls.Client(c.NetConn, settings)
		return c
	}
	f.only("describe topic a", "describe topic b User:ANONYMOUS")
	f.codes(metadata(dial(ca.Client("Alice")), "a", "b").Topics, 3, 29)
	f.codes(metadata(dial(), "a", "b").Topics, 29, 3)
	closes(dial(ca.Client("Unmapped")), 3, 9)
}

func TestPlainChecksThePasswordThatWasSetLast(t *testing.T) {
	f := start(t, "connection.failed.authentication.delay.ms=0")
	old := password
	for i, m := range []scram.Mechanism{scram.SHA512, scram.SHA256, scram.SHA512} {
		f.codes(logIn(f.dial(), "alice", old), 0)
		f.codes(f.root.Request(brokertest.SetPasswordRequest("alice", fmt.Sprint(i), m), 0), 0)
		f.codes(logIn(f.dial(), "alice", old), 58)
		old = fmt.Sprint(i)
	}
	f.broker.Stop(t)
	f.broker.Restart(t)
	f.codes(logIn(f.dial(), "alice", old), 0)
	_, code := f.scramLogIn(scram.SHA256, "alice", "1", nil)
	f.equal(code, 0)
}

func TestGroupsOfATokenHaveRights(t *testing.T) {
	issuer, keys := tokentest.New("k"), filepath.Join(t.TempDir(), "keys")
	os.WriteFile(keys, issuer.KeySet(), 0o600)
	f := start(t, "sasl.enabled.mechanisms=OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file://"+keys, "sasl.oauthbearer.expected.issuer=issuer",
		"sasl.oauthbearer.expected.audience=millrace", "millrace.oauthbearer.groups.claim.name=realm.roles",
		"connection.failed.authentication.delay.ms=0")
	present := func(c *brokertest.Conn, roles any) string {
		handshake(c, "OAUTHBEARER")
		bearer := issuer.Token(map[string]any{"realm": map[string]any{"roles": roles}})
		return string(authenticate(c, "n,,\x01auth=Bearer "+bearer+"\x01\x01").SASLAuthBytes)
	}
	topic, c := f.topic("t"), f.dial()
	f.only("write topic t Group:staff", "!write topic t Group:interns", "describe topic u Group:*", "!describe topic u Role:staff")
	for _, step := range []struct { // one connection, so that no decision may outlive its token
		roles          any
		write, visible int16
	}{
		{[]string{"other", "staff"}, 0, 3},
		{[]string{"staff", "interns"}, 29, 3},
		{"staff", 0, 3},
		{nil, 29, 29},
		{[]string{"alice"}, 29, 3},
	} {
		f.equal(present(c, step.roles), "")
		f.codes(c.Produce(topic, 0, batch(1)), step.write)
		f.codes(metadata(c, "u").Topics, step.visible)
	}
	for _, malformed := range []any{7, []any{"staff", 7}, map[string]any{"staff": true}, make([]string, 1001)} {
		f.equal(present(f.dial(), malformed), `{"status":"invalid_token"}`)
	}
	brokertest.Eventually(t, "a warning of the rule that matches nobody", func() bool {
		return strings.Contains(f.broker.Log(), `"acls":1,"example":"deny Role:staff`)
	})
}
