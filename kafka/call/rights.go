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

// May reports whether the client may perform the API's operation on a resource that it named, and audits a denial.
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

// Operations returns the authorized operations on a resource as a bit field for the wire (KIP-430).
func Operations(rights acl.Rights, resource acl.Resource, name string) int32 {
	operations := rights.Operations(resource, name)
	if resource == acl.Cluster && !operations.Has(acl.Describe) {
		return 0
	}
	return int32(operations)
}

// Audit logs a change, given its response code, if it took effect or still may.
func (r *Request) Audit(code int16, resource acl.Resource, name, detail string) {
	if code == errcode.RequestTimedOut {
		detail += " (not confirmed in time)"
	} else if code != errcode.None {
		return
	}
	r.Session.AuditChange(kmsg.NameForKey(r.Body.Key()), resource, name, detail)
}
