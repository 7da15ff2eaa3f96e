// Package strimzi reads and writes Strimzi's KafkaTopic and KafkaUser files, and plans the changes that make a cluster match them.
//
// It sees no password: a user has only the name of a secret. A fault never quotes a value from under a key that could hold one.
package strimzi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"millrace/access/acl"
)

// Kind is a kind of resource.
type Kind string

// The kinds.
const (
	Topic Kind = "topic"
	User  Kind = "user"
)

// ID names a resource as the cluster does. The name of a user is its principal without "User:".
type ID struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// String returns the ID as messages show it.
func (id ID) String() string { return string(id.Kind) + " " + id.Name }

func compareIDs(a, b ID) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) }

// ItemType is a type of item.
type ItemType uint8

// The types of item, in the order in which a diff lists them.
const (
	Partitions ItemType = iota + 1
	Replicas
	Config
	Password
	Quota
	ACL
)

// Item is a part of a resource that changes by itself.
type Item struct {
	Type ItemType
	Name string   // of a Config or a Quota, as the protocol spells it
	Rule acl.Rule // of an ACL
}

// String returns the item as a diff shows it. Claims store this text, so it must not change.
func (i Item) String() string {
	switch i.Type {
	case Partitions:
		return "partitions"
	case Replicas:
		return "replicas"
	case Config:
		return "config " + i.Name
	case Password:
		return "password"
	case Quota:
		return "quota " + i.Name
	}
	r := i.Rule
	text := fmt.Sprintf("acl %s %s on %s", nameOf(permissions(), r.Permission), nameOf(operations(), r.Operation),
		nameOf(resourceTypes(), r.Resource))
	if r.Pattern == acl.Prefixed {
		text += " prefix"
	}
	if r.Resource != acl.Cluster {
		text += " " + strconv.Quote(r.Name)
	}
	if r.Host != acl.Wildcard {
		text += " from " + r.Host
	}
	return text
}

// The values of a Password item. A cluster does not reveal passwords, so the caller finds out by logging in.
const (
	PasswordMatches   = ""
	PasswordDiffers   = "differs"
	PasswordUnchecked = "unchecked"
)

// Items holds the value of each item of a resource. That of an ACL is empty.
type Items map[Item]string

// Count returns the number of Partitions or Replicas, or -1, the protocol's word for the broker's default, if there is none.
func (items Items) Count(t ItemType) int32 {
	n, err := strconv.ParseInt(items[Item{Type: t}], 10, 32)
	if err != nil {
		return -1
	}
	return int32(n)
}

// Has reports whether the item is present.
func (items Items) Has(item Item) bool {
	_, ok := items[item]
	return ok
}

func (items Items) sorted() []Item {
	return slices.SortedFunc(maps.Keys(items), func(a, b Item) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.String(), b.String()))
	})
}

// Cluster is what a cluster holds.
type Cluster struct {
	Resources map[ID]Items      // A user exists if it has a password, a quota or an ACL.
	TopicIDs  map[string]string // by name; the ID is empty before Kafka 2.8
	Claims    []Claim
	NoACLs    bool // The cluster has no authorizer.

	// These are empty if the cluster does not tell.
	Defaults   Retention
	SuperUsers []string
	// TellsSuperUsers is false if the brokers keep super.users secret, as Apache Kafka does.
	TellsSuperUsers bool
	Logins          *Logins

	inherited map[string]Retention // by topic
}

// NewCluster returns an empty cluster.
func NewCluster() *Cluster {
	return &Cluster{Resources: map[ID]Items{}, TopicIDs: map[string]string{}, inherited: map[string]Retention{}}
}

// Set sets an item, and creates its resource if necessary.
func (c *Cluster) Set(id ID, item Item, value string) {
	if c.Resources[id] == nil {
		c.Resources[id] = Items{}
	}
	c.Resources[id][item] = value
}

// AddRule adds an ACL to its user. It returns false, and adds nothing, if no KafkaUser can express the rule.
func (c *Cluster) AddRule(r acl.Rule) bool {
	name, ok := strings.CutPrefix(r.Principal, acl.UserPrefix)
	if !ok || r.Check() != nil || nameOf(operations(), r.Operation) == "" || nameOf(resourceTypes(), r.Resource) == "" ||
		r.Resource == acl.Cluster && r.Pattern != acl.Literal {
		return false
	}
	c.Set(ID{User, name}, Item{Type: ACL, Rule: r}, "")
	return true
}

// AddQuota adds a quota to a user, or to the default for users if the name is *. It returns false, and adds nothing, if no
// KafkaUser can express the quota.
func (c *Cluster) AddQuota(user, quota string, value float64) bool {
	if nameOf(quotas(), quota) == "" {
		return false
	}
	c.Set(ID{User, user}, Item{Type: Quota, Name: quota}, formatNumber(value))
	return true
}

// IsInternal reports whether a topic belongs to the broker or to apply itself.
func IsInternal(topic string) bool {
	return slices.Contains([]string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata",
		acl.MQTTSessionsTopic, acl.MQTTRetainedTopic, ClaimsTopic}, topic)
}

// isThrottle reports whether an item is one of the configs that exist only while replicas move.
func isThrottle(item Item) bool {
	return item.Type == Config && strings.HasSuffix(item.Name, ".replication.throttled.replicas")
}

// Place is a line of a file. The line is 0 for the file as a whole.
type Place struct {
	File string
	Line int
}

// String returns FILE:LINE.
func (p Place) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Note is a fault or a warning about a line.
type Note struct {
	Place Place
	Text  string
}

// String returns FILE:LINE: TEXT.
func (n Note) String() string { return n.Place.String() + ": " + n.Text }

func formatNumber(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// The following tables map Strimzi's words to the protocol's values.

func permissions() map[string]acl.Permission {
	return map[string]acl.Permission{"allow": acl.Allow, "deny": acl.Deny}
}

func patterns() map[string]acl.Pattern {
	return map[string]acl.Pattern{"literal": acl.Literal, "prefix": acl.Prefixed}
}

func resourceTypes() map[string]acl.Resource {
	return map[string]acl.Resource{"topic": acl.Topic, "group": acl.Group, "cluster": acl.Cluster, "transactionalId": acl.TransactionalID}
}

func operations() map[string]acl.Operation {
	return map[string]acl.Operation{
		"All": acl.All, "Read": acl.Read, "Write": acl.Write, "Create": acl.Create, "Delete": acl.Delete, "Alter": acl.Alter,
		"Describe": acl.Describe, "ClusterAction": acl.ClusterAction, "DescribeConfigs": acl.DescribeConfigs,
		"AlterConfigs": acl.AlterConfigs, "IdempotentWrite": acl.IdempotentWrite,
	}
}

func quotas() map[string]string {
	return map[string]string{
		"producerByteRate": "producer_byte_rate", "consumerByteRate": "consumer_byte_rate",
		"requestPercentage": "request_percentage", "controllerMutationRate": "controller_mutation_rate",
	}
}

// nameOf returns Strimzi's word for a value, or "" if it has none.
func nameOf[V comparable](table map[string]V, value V) string {
	for name, v := range table {
		if v == value {
			return name
		}
	}
	return ""
}
