// Package acl defines Kafka's access control rules and compiles them into the rights of each principal. The enumerations use
// the Kafka protocol's numbers, which are also the stored form.
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Resource is a type of resource.
type Resource uint8

// The resource types. Rules on the last two are stored for the sake of Kafka's tools, but no API checks them.
const (
	Topic Resource = iota + 2
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// Operation is what a principal does with a resource.
type Operation uint8

// The operations.
const (
	All Operation = iota + 2
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// Pattern says how a rule's name is compared.
type Pattern uint8

// The patterns.
const (
	Match Pattern = iota + 2 // only in a Filter: every rule that applies to the name
	Literal
	Prefixed
)

// Permission is a rule's verdict.
type Permission uint8

// The permissions.
const (
	Deny Permission = iota + 2
	Allow
)

// Special names and values.
const (
	Any         = 1   // in a Filter, matches every value of an enumeration
	Wildcard    = "*" // every resource name or host
	UserPrefix  = "User:"
	GroupPrefix = "Group:" // a group of users, not a consumer group
	ClusterName = "kafka-cluster"

	// NameBytesMax is the maximum length of a rule's resource name and principal.
	NameBytesMax = 1024
)

func enumName[E ~uint8](value E, names ...string) string {
	if i := int(value) - 2; i >= 0 && i < len(names) {
		return names[i]
	}
	return "UNKNOWN"
}

// String returns the name used in messages.
func (r Resource) String() string {
	return enumName(r, "topic", "group", "cluster", "transactional id", "delegation token", "user")
}

// String returns Kafka's name.
func (o Operation) String() string {
	return enumName(o, "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS",
		"ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT")
}

// Operations is a set with one bit per Operation, as in KIP-430.
type Operations uint16

// Has reports whether the set contains an operation.
func (s Operations) Has(o Operation) bool { return s&(1<<o) != 0 }

// Operations returns the operations that exist for the type.
func (r Resource) Operations() Operations {
	const common = 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs
	switch r {
	case Topic:
		return common | 1<<Read | 1<<Write | 1<<Create | 1<<Delete | 1<<Alter
	case Group:
		return common | 1<<Read | 1<<Delete
	case Cluster:
		return common | 1<<Create | 1<<Alter | 1<<ClusterAction | 1<<IdempotentWrite
	}
	return 0
}

// Rule is one ACL.
type Rule struct {
	Principal  string // TYPE:NAME; User:* is everybody
	Host       string // an address, a CIDR range or Wildcard
	Name       string
	Resource   Resource
	Pattern    Pattern
	Operation  Operation
	Permission Permission
}

// String describes the rule for the audit log.
func (r Rule) String() string {
	return fmt.Sprintf("%s %s from %s to %s %s %s %s", enumName(r.Permission, "deny", "allow"), r.Principal, r.Host, r.Operation,
		enumName(r.Pattern, "match", "literal", "prefixed"), r.Resource, r.Name)
}

// Compare orders rules by principal, then by name.
func Compare(a, b Rule) int {
	return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.Name, b.Name), strings.Compare(a.Host, b.Host),
		cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation),
		cmp.Compare(a.Permission, b.Permission))
}

// Check returns an error if the rule is invalid.
func (r Rule) Check() error {
	kind, name, _ := strings.Cut(r.Principal, ":")
	switch {
	case r.Resource < Topic || r.Resource > User:
		return errors.New("an ACL needs a specific resource type")
	case r.Pattern != Literal && r.Pattern != Prefixed:
		return errors.New("the pattern type of an ACL must be LITERAL or PREFIXED")
	case r.Operation < All || r.Operation > TwoPhaseCommit:
		return errors.New("an ACL needs a specific operation, or ALL")
	case r.Permission != Allow && r.Permission != Deny:
		return errors.New("the permission of an ACL must be ALLOW or DENY")
	case r.Name == "" || len(r.Name) > NameBytesMax || len(r.Principal) > NameBytesMax:
		return fmt.Errorf("the resource name and the principal must have 1 to %d bytes", NameBytesMax)
	case r.Resource == Cluster && r.Name != ClusterName:
		return errors.New("the cluster resource must be named " + ClusterName)
	case kind == "" || name == "":
		return fmt.Errorf("principal %q is not TYPE:NAME, such as User:alice", r.Principal)
	case r.Host != Wildcard && !parseHost(r.Host).IsValid():
		return fmt.Errorf("host %.100q is not *, an IP address or a CIDR range; host names are not resolved", r.Host)
	}
	return r.checkMQTT()
}

// parseHost returns the zero Prefix for anything but an address or a range.
func parseHost(host string) netip.Prefix {
	if a, err := netip.ParseAddr(host); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen())
	}
	if p, err := netip.ParsePrefix(host); err == nil && !p.Addr().Is4In6() {
		return p.Masked()
	}
	return netip.Prefix{}
}

// covers reports whether the rule's pattern applies to a resource name.
func (r Rule) covers(name string) bool {
	if r.Pattern == Prefixed {
		return strings.HasPrefix(name, r.Name)
	}
	return r.Name == name || r.Name == Wildcard
}

// Filter selects rules. nil and Any select every value.
type Filter struct {
	Principal, Host, Name *string
	Resource              Resource
	Pattern               Pattern
	Operation             Operation
	Permission            Permission
}

// Check returns an error if the filter has an unknown value.
func (f Filter) Check() error {
	if f.Resource < Any || f.Resource > User || f.Pattern < Any || f.Pattern > Prefixed ||
		f.Operation < Any || f.Operation > TwoPhaseCommit || f.Permission < Any || f.Permission > Allow {
		return errors.New("the filter has an unknown resource type, pattern type, operation or permission: use ANY to match all")
	}
	return nil
}

// Matches reports whether the filter selects a rule.
func (f Filter) Matches(r Rule) bool {
	switch {
	case f.Resource != Any && f.Resource != r.Resource, f.Operation != Any && f.Operation != r.Operation,
		f.Permission != Any && f.Permission != r.Permission, f.Pattern > Match && f.Pattern != r.Pattern,
		f.Principal != nil && *f.Principal != r.Principal, f.Host != nil && *f.Host != r.Host:
		return false
	}
	return f.Name == nil || *f.Name == r.Name || f.Pattern == Match && r.covers(*f.Name)
}
