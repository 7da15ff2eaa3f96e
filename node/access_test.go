package node

import (
	"fmt"
	"testing"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/auth"
)

// twoReaders returns a node on which everybody may read the topic t, among 10,000 rules, and the references of two users.
func twoReaders(t testing.TB, authorizer string) (n *Node, refs [2]TopicRef) {
	n = newTestNodeWith(t, config.Settings{"authorizer.class.name": {Value: authorizer}})
	createTopic(t, n, "t")
	rules := []acl.Rule{
		{Principal: "User:*", Host: "*", Name: "t", Resource: acl.Topic, Pattern: acl.Literal, Operation: acl.Read, Permission: acl.Allow},
	}
	for i := 1; i < 10_000; i++ {
		rules = append(rules, rules[0])
		rules[i].Name, rules[i].Pattern = fmt.Sprint(i), acl.Literal+acl.Pattern(i%2)
	}
	must(n.Controller.RaiseLevel(t.Context(), cluster.RaiseLevel{Level: cluster.LevelSecurity}))
	must(n.Controller.AlterACLs(t.Context(), cluster.AlterACLs{Rules: rules}))
	for i := range refs {
		refs[i] = TopicRef{Name: []byte("t"), Operation: acl.Read, Session: n.Access.Assume(fmt.Sprint(i), auth.Origin{})}
	}
	return n, refs
}

func TestLookupFailsClosedAndChecksWithoutAllocating(t *testing.T) {
	n, refs := twoReaders(t, config.StandardAuthorizer)
	lookup := n.CachedLookup()
	if allocs := testing.AllocsPerRun(100, func() { must(lookup.Partition(refs[0], 0)); must(lookup.Partition(refs[1], 0)) }); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
	refs[0].Session, refs[1].Operation = nil, acl.Write
	for _, ref := range refs {
		if p, err := lookup.AnyReplica(ref, 0); err != ErrDenied || p != (Partition{}) {
			t.Errorf("%+v gets %+v, %v", ref, p, err)
		}
	}
}

func BenchmarkLookupRights(b *testing.B) {
	run := func(name, authorizer string, mask int) {
		n, refs := twoReaders(b, authorizer)
		lookup := n.CachedLookup()
		b.Run(name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				lookup.Partition(refs[i&mask], 0)
			}
		})
	}
	run("off", "", 0)
	run("one user", config.StandardAuthorizer, 0)
	run("users in turn", config.StandardAuthorizer, 1)
}
