package brokertest

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	"millrace/netio"
)

// DialLocal connects to the admin socket of a secured broker, as a super user.
func (b *Broker) DialLocal(t testing.TB) *Conn {
	t.Helper()
	nc, err := netio.DialUnix(t.Context(), filepath.Join(b.DataDir, config.AdminSocketName))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &Conn{NetConn: nc, ClientID: new("t"), t: t}
}

// SetPasswordRequest builds the request that creates a user or changes its password.
func SetPasswordRequest(user, password string, m scram.Mechanism) *kmsg.AlterUserSCRAMCredentialsRequest {
	salt := []byte("salt of " + user)
	return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: user,
		Mechanism: int8(m), Iterations: scram.IterationsMin, Salt: salt, SaltedPassword: m.Salted(password, salt, scram.IterationsMin)}}}
}

// DeleteUserRequest builds the request that deletes a user's SCRAM-SHA-256 credential.
func DeleteUserRequest(user string) *kmsg.AlterUserSCRAMCredentialsRequest {
	return &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: int8(scram.SHA256)}},
	}
}

func minimalAccess(key int16, topic Topic) kmsg.Request {
	const anything = 1
	missing := topic.Name + "-missing"
	switch key {
	case 17:
		return &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}
	case 29:
		return &kmsg.DescribeACLsRequest{
			ResourceType: anything, ResourceName: &missing, ResourcePatternType: anything, Operation: anything, PermissionType: anything,
		}
	case 30:
		return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: missing, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:missing", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny,
		}}}
	case 31:
		return &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: anything, ResourceName: &missing,
			ResourcePatternType: anything, Operation: anything, PermissionType: anything}}}
	case 36:
		return &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00user\x00password")}
	case 50:
		return &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: missing}}}
	}
	return DeleteUserRequest(missing)
}
