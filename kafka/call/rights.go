package call

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/errcode"
	"millrace/node"
)

// Topic returns the reference by which the client reaches a topic for the API's operation.
func (r *Request) Topic(name string) node.TopicRef {
	return node.TopicRef{Name: []byte(name), Session: r.Session, Operation: r.Operation}
}

// May decides on the API's operation for a resource that the client has named, and audits a refusal.
func (r *Request) May(resource acl.Resource, name string) bool {
	return r.Session.Authorize(r.Operation, resource, name)
}

// Denial returns the code and the message for a resource that May has refused.
func (r *Request) Denial(resource acl.Resource) (code int16, message string) {
	code = errcode.ClusterAuthorizationFailed
	switch resource {
	case acl.Topic:
		code = errcode.TopicAuthorizationFailed
	case acl.Group:
		code = errcode.GroupAuthorizationFailed
	case acl.TransactionalID:
		code = errcode.TransactionalIDAuthorizationFailed
	}
	return code, fmt.Sprintf("User:%.100s needs an ACL that allows %s on the %s", r.Session.User(), r.Operation, resource)
}

// Operations returns the authorized operations of a resource as they go out (KIP-430).
func Operations(rights acl.Rights, resource acl.Resource, name string) int32 {
	operations := rights.Operations(resource, name)
	if resource == acl.Cluster && !operations.Has(acl.Describe) {
		return 0
	}
	return int32(operations)
}

// Audit records a change that was answered with a code, if it took effect or still may.
func (r *Request) Audit(code int16, resource acl.Resource, name, detail string) {
	if code == errcode.RequestTimedOut {
		detail += " (not confirmed in time)"
	} else if code != errcode.None {
		return
	}
	r.Session.AuditChange(kmsg.NameForKey(r.Body.Key()), resource, name, detail)
}
