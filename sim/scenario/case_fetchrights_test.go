//go:build sim

package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// The seeds have one user, whose rights never change.

// logIn creates a user who may read the topics of the test, and returns a connection with that login.
func (e *exact) logIn(user string) *bt.Conn {
	const password = "a password of the test"
	e.conn.Request(bt.SetPasswordRequest(user, password, scram.SHA256), 0)
	e.conn.Request(checker.AllowRequest(user, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "cases"), 3)
	conn := bt.Dial(e.T, e.node.Host().Addr.String()+securePort)
	conn.Request(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 1)
	resp := conn.Request(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: fmt.Appendf(nil, "\x00%s\x00%s", user, password)}, 2)
	e.sees("the login", "0", resp.(*kmsg.SASLAuthenticateResponse).ErrorCode)
	return conn
}

func TestFetchIsConfinedToItsLogin(t *testing.T) {
	const lifetime = 20 * time.Second
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		listeners := fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://%s%s", e.node.Addr, e.node.Host().Addr, securePort)
		e.begin("listeners="+listeners, "advertised.listeners="+listeners, "sasl.enabled.mechanisms=PLAIN", "connections.max.reauth.ms=20000",
			"authorizer.class.name="+config.StandardAuthorizer, "super.users=User:ANONYMOUS", "millrace.admin.token=the-token-of-the-simulated-cluster")
		topic, began := e.newTopic(2), time.Now()
		owner, other := e.logIn("owner"), e.logIn("other")
		session := owner.NewFetchSession(topic, 2, 12)
		session.Request(0)
		e.sees("the answer to another user in that session", fmt.Sprint(bt.ErrFetchSessionNotFound),
			fetch(other, inSession(bt.FetchRequest(12, 0, topic), session.ID, 1)).ErrorCode)
		e.sees("the answers to a partition that is named twice", "1",
			len(fetch(other, bt.FetchRequest(12, 0, topic, bt.FetchFrom{}, bt.FetchFrom{})).Topics[0].Partitions))

		e.fill(topic, 0, 1, 10)
		e.sees("the partitions with news", "1", len(session.Request(5000))) // The other is parked now.
		revoke := kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Principal: new("User:owner"), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
		e.conn.Request(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{revoke}}, 3)
		e.sees("the partitions that are refused", "2", len(session.Request(5000)))

		e.takes("a poll that would outlast its login", lifetime-time.Since(began), 100*time.Millisecond, func() {
			fetch(other, bt.FetchRequest(12, 60_000, topic, bt.FetchFrom{Offset: 1}))
		})
	})
}
