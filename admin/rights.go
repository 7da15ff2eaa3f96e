package admin

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"millrace/access/acl"
	"millrace/internal/escape"
	"millrace/node/auth"
)

// need states who may use a route when Options.Login is set. Otherwise the token, if there is one, grants access to all routes.
type need struct {
	who      string // Completes the message "this path is for ...".
	op       acl.Operation
	resource acl.Resource
	key      string // the query parameter or JSON field that names the resource
}

var (
	public    = need{who: "everybody"}
	anyUser   = need{who: "users"}                                // the handler leaves out what the user may not see
	scraper   = need{who: "millrace.admin.token and super.users"} // series name all topics and groups
	superUser = need{who: "super.users"}
)

func onCluster(op acl.Operation) need           { return need{op: op, resource: acl.Cluster} }
func onGroup(op acl.Operation) need             { return need{op: op, resource: acl.Group, key: "id"} }
func onTopic(op acl.Operation, key string) need { return need{op: op, resource: acl.Topic, key: key} }

// request is an HTTP request that admit has let through.
type request struct {
	*http.Request
	caller
	body []byte // The body of a POST.
}

// caller is the sender of a request. The zero value, used when logins are off, may do everything.
type caller struct {
	session *auth.Session
	method  string // cookie, basic or certificate
}

// admit authenticates a request, reads its body and authorizes it, before any name is looked up.
func (s *Server) admit(w http.ResponseWriter, r *request, n need) (err error) {
	switch o := &s.options; {
	case n == public, !o.Login && o.Token == "", s.hasToken(r.Request) && (!o.Login || n == scraper):
	case !o.Login:
		w.Header().Set("WWW-Authenticate", "Bearer")
		return refusef(http.StatusUnauthorized, "send millrace.admin.token as 'Authorization: Bearer TOKEN'")
	default:
		r.caller, err = s.identify(w, r.Request)
		if err != nil {
			return err
		}
	}
	if strings.HasPrefix(r.Pattern, "POST ") {
		r.body, err = readJSON(w, r.Request)
		if err != nil {
			return err
		}
	}
	if r.session == nil {
		return nil
	}
	return n.authorize(r)
}

func (n need) authorize(r *request) error {
	if n == superUser && !r.session.Super() || n == scraper && r.session.Restricted() {
		r.session.AuditDenial(acl.All, acl.Cluster, r.Pattern)
		return refusef(http.StatusForbidden, "this path is for %s, not for user %q", n.who, r.session.User())
	}
	if n.resource == 0 {
		return nil
	}
	name, err := n.nameIn(r)
	if err != nil {
		return err
	}
	return r.require(n.op, n.resource, name)
}

// require returns a 403 error, and audits the denial, unless the caller has the permission.
func (c caller) require(op acl.Operation, resource acl.Resource, name string) error {
	if c.session.Authorize(op, resource, name) {
		return nil
	}
	return refusef(http.StatusForbidden,
		"user %q lacks %v on %v %q: an operator can grant it with `millrace acl allow`", c.session.User(), op, resource, name)
}

func (n need) nameIn(r *request) (string, error) {
	name := r.URL.Query().Get(n.key)
	if r.Method == http.MethodPost {
		// Decode into a struct, as the handlers do, so that both treat repeated fields and letter case alike.
		var object struct{ Name, ID string }
		if err := json.Unmarshal(r.body, &object); err != nil {
			return "", refusef(http.StatusBadRequest, "cannot parse the JSON body: %v", err)
		}
		name = map[string]string{"name": object.Name, "id": object.ID}[n.key]
	}
	switch n.resource {
	case acl.Cluster:
		return acl.ClusterName, nil
	case acl.Group:
		return escape.ParseID(name), nil
	}
	return name, nil
}

func (c caller) sees(resource acl.Resource, name string) bool {
	return c.session.Rights().Allows(acl.Describe, resource, name)
}

// denied returns those of ops that the caller may not perform on a resource, so that the page does not offer them.
func (c caller) denied(resource acl.Resource, name string, ops ...acl.Operation) (names []string) {
	for _, op := range ops {
		if !c.session.Rights().Allows(op, resource, name) {
			names = append(names, op.String())
		}
	}
	return names
}

// visible returns the rows that the caller may describe. For a restricted caller it returns a copy, because all users share the
// boards' rows.
func visible[T any](c caller, resource acl.Resource, rows []T, name func(*T) string) []T {
	if !c.session.Restricted() {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row T) bool { return !c.sees(resource, name(&row)) })
}

// sessionInfo is the response of /api/session.
type sessionInfo struct {
	User            string `json:"user"` // Empty when logins are off.
	Method          string `json:"method"`
	NodeID          int32  `json:"node_id"`
	DescribeCluster bool   `json:"describe_cluster"`
	DescribeQuotas  bool   `json:"describe_quotas"`
	AlterQuotas     bool   `json:"alter_quotas"`
	CreateTopics    bool   `json:"create_topics"`
	Write           bool   `json:"write"` // millrace.admin.write
	MQTT            bool   `json:"mqtt"`
	Mirror          bool   `json:"mirror"`       // Whether a mirror was started.
	Restricted      bool   `json:"restricted"`   // ACLs may hide topics and groups from the user.
	Disconnected    bool   `json:"disconnected"` // This node has lost the cluster, so its view may be out of date.

	NodesUp []int32 `json:"nodes_up"` // The brokers that are not fenced, as far as this node knows.
}

func (v *view) session(p *parameters) (any, error) {
	out := sessionInfo{
		Method:          p.method,
		DescribeCluster: p.sees(acl.Cluster, acl.ClusterName),
		NodeID:          v.ID,
		DescribeQuotas:  p.session.Rights().Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName),
		AlterQuotas:     p.session.Rights().Allows(acl.AlterConfigs, acl.Cluster, acl.ClusterName),
		CreateTopics:    p.session.Rights().AllowsAny(acl.Create, acl.Topic),
		Write:           v.Config.AdminWrite,
		MQTT:            v.usesMQTT(),
		Mirror:          v.Image().Mirror != nil,
		Restricted:      p.session.Restricted(),
		Disconnected:    v.Disconnected() != nil,
		NodesUp:         []int32{},
	}
	for _, b := range v.Image().Brokers() {
		if !b.Fenced {
			out.NodesUp = append(out.NodesUp, b.NodeID)
		}
	}
	if p.session != nil {
		out.User = p.session.User()
	}
	return out, nil
}
