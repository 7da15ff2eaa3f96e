package admin

import (
	"slices"
	"strings"

	"millrace/access/acl"
	"millrace/internal/escape"
	"millrace/meta/cluster"
)

// The lists of this file are sorted in the cluster state, and need the same permissions as Kafka's requests that describe them.

const everyUser = acl.UserPrefix + acl.Wildcard

func unsorted[T any](_, _ *T) int { return 0 }

// userRow is a user with a password. It never holds anything that is derived from the password.
type userRow struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
	Super      bool     `json:"super"` // by this node's super.users
	ACLs       int      `json:"acls"`  // The number of rules that name the user.
}

type userList struct {
	List[userRow]
	SharedACLs  int  `json:"shared_acls"`  // The number of rules for User:*, which apply to every user.
	SuperHidden bool `json:"super_hidden"` // The caller may not know who is a super user.
}

func (v *view) users(p *parameters) (any, error) {
	image, rules := v.Image(), map[string]int{}
	for _, r := range image.ACLs() {
		rules[r.Principal]++
	}
	// Kafka shows super.users only among the broker's configs.
	configs := p.session.Rights().Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	var rows []userRow
	for _, u := range image.Users() {
		principal := acl.UserPrefix + u.Name
		row := userRow{Name: escape.ID(u.Name), ACLs: rules[principal]}
		row.Super = configs && slices.Contains(v.Config.Access.SuperUsers, principal)
		for _, c := range u.ByMechanism() {
			row.Mechanisms = append(row.Mechanisms, c.Mechanism.String())
		}
		rows = append(rows, row)
	}
	return userList{listed(p, rows, func(u *userRow) string { return u.Name }, unsorted), rules[everyUser], !configs}, nil
}

// aclRow holds the rules that differ only in their operation.
type aclRow struct {
	Principal  string   `json:"principal"`
	Permission string   `json:"permission"` // "allow" or "deny"
	Operations []string `json:"operations"`
	Resource   string   `json:"resource"`
	Name       string   `json:"name"`
	Prefixed   bool     `json:"prefixed"`
	Host       string   `json:"host"`
}

type aclList struct {
	List[aclRow]
	Enforced bool `json:"enforced"` // whether this node has an authorizer
	// Open says that everybody may use a resource which has no rule. It is nil if the caller may not describe the broker's configs.
	Open *bool `json:"open_by_default"`
}

// acls lists all rules, or those that apply to one topic or one user, by the name, a prefix or the wildcard.
func (v *view) acls(p *parameters) (any, error) {
	wanted := acl.Filter{Resource: acl.Any, Pattern: acl.Match, Operation: acl.Any, Permission: acl.Any}
	if p.has("topic") {
		wanted.Resource, wanted.Name = acl.Topic, new(p.text("topic"))
	}
	user := acl.UserPrefix + escape.ParseID(p.text("user"))
	var rows []aclRow
	places := map[acl.Rule]int{}
	for _, r := range v.Image().ACLs() {
		if !wanted.Matches(r) || (p.has("user") && r.Principal != user && r.Principal != everyUser) {
			continue
		}
		operation := r.Operation
		r.Operation = 0
		if _, listed := places[r]; !listed {
			places[r] = len(rows)
			row := aclRow{Principal: escape.ID(r.Principal), Permission: "allow", Resource: r.Resource.String(), Name: escape.ID(r.Name),
				Prefixed: r.Pattern == acl.Prefixed, Host: r.Host}
			if r.Permission == acl.Deny {
				row.Permission = "deny"
			}
			rows = append(rows, row)
		}
		row := &rows[places[r]]
		row.Operations = append(row.Operations, operation.String())
	}
	names := func(r *aclRow) string { return r.Principal + " " + r.Name }
	out := aclList{List: listed(p, rows, names, unsorted), Enforced: v.Config.Access.Authorizer}
	if p.session.Rights().Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName) {
		out.Open = &v.Config.Access.OpenByDefault
	}
	return out, nil
}

type quotaRow struct {
	// Entity has the names by type: user, client-id or ip. null stands for the default.
	Entity map[string]*string `json:"entity"`
	Quotas map[string]float64 `json:"quotas"`

	names string
}

func (v *view) quotas(p *parameters) (any, error) {
	image := v.Image()
	var rows []quotaRow
	for _, entity := range image.QuotaEntities() {
		row := quotaRow{Entity: map[string]*string{}, Quotas: map[string]float64{}}
		var names []string
		for kind, part := range entity {
			switch part.Match {
			case cluster.QuotaDefault:
				row.Entity[cluster.QuotaPartName(kind)] = nil
			case cluster.QuotaNamed:
				name := escape.ID(part.Name)
				row.Entity[cluster.QuotaPartName(kind)], names = &name, append(names, name)
			}
		}
		for key, value := range image.Quotas(entity) {
			if value != 0 {
				row.Quotas[cluster.QuotaKey(key).String()] = value
			}
		}
		row.names = strings.Join(names, " ")
		rows = append(rows, row)
	}
	return listed(p, rows, func(q *quotaRow) string { return q.names }, unsorted), nil
}
