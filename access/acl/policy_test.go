package acl

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func compile(rules ...Rule) *Policy {
	slices.SortFunc(rules, Compare)
	return Compile(rules, false, nil)
}

// oracle decides by a loop over all rules and shares no code with Policy.
func oracle(rules []Rule, open bool, principal, host string, op Operation, resource Resource, name string) bool {
	implied := map[Operation]Operation{Read: Describe, Write: Describe, Delete: Describe, Alter: Describe, AlterConfigs: DescribeConfigs}
	allowed := false
	for _, r := range rules {
		covers := r.Pattern == Literal && (r.Name == name || r.Name == "*") || r.Pattern == Prefixed && strings.HasPrefix(name, r.Name)
		if r.Resource != resource || !covers {
			continue
		}
		open = false
		fromHost := r.Host == "*" || r.Host == host || r.Host == "10.0.0.0/8" && strings.HasPrefix(host, "10.")
		if !fromHost || r.Principal != principal && r.Principal != "User:*" {
			continue
		}
		named := r.Operation == op || r.Operation == All
		if r.Permission == Deny && named {
			return false
		}
		allowed = allowed || r.Permission == Allow && (named || implied[r.Operation] == op)
	}
	return allowed || open
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

func TestCompiledRightsAgreeWithALoopOverAllRules(t *testing.T) {
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	name := func() (s string) {
		for range 1 + random.IntN(4) {
			s += pick(random, "a", "a", "b", "b", "*")
		}
		return s
	}
	for range 40 {
		var rules []Rule
		var policy *Policy
		open := pick(random, true, false)
		for range 80 {
			rules = append(slices.Clone(rules), Rule{pick(random, "User:a", "User:a", "User:b", "User:*", "Group:a"),
				pick(random, "*", "*", "*", "10.0.0.1", "10.0.0.0/8", "::1"), name(),
				pick(random, Topic, Topic, Group), pick(random, Literal, Prefixed),
				All + Operation(random.IntN(10)), pick(random, Allow, Allow, Deny)})
			slices.SortFunc(rules, Compare)
			policy = Compile(rules, open, policy)
			for range 30 {
				who, host := pick(random, "User:a", "User:b", "User:c"), pick(random, "10.0.0.1", "10.0.0.2", "::1")
				op, resource, name := Read+Operation(random.IntN(9)), pick(random, Topic, Group), name()
				rights := policy.Rights(who, netip.MustParseAddr(host))
				v, want := rights.Verdict(resource, name), oracle(rules, open, who, host, op, resource, name)
				if (v.Allow&^v.Deny).Has(op) != want || want && !rights.AllowsAny(op, resource) {
					t.Fatalf("seed %d: %s from %s, %s %s %q: want %v under %q", seed, who, host, op, resource, name, want, rules)
				}
			}
		}
	}
}

func TestMQTTRules(t *testing.T) {
	rule := func(name string, p Permission) Rule { return Rule{"User:*", "*", name, Topic, Literal, Write, p} }
	policy := compile(rule("mqtt:d/%u/#", Allow), rule("mqtt:d/%u/config", Deny))
	for user, want := range map[string]string{
		"anna": "d/anna/# d/anna/config", "+": "d/+/config", "anna/x": "d/+/config", "$SYS": "d/+/config",
	} {
		var got []string
		rights := policy.Rights(UserPrefix+user, netip.Addr{})
		for _, r := range rights.MQTTRules() {
			got = append(got, r.Filter)
		}
		if strings.Join(got, " ") != want || rights.AllowsAny(Write, Topic) {
			t.Errorf("%s has %q, want %q and no Kafka topic", user, got, want)
		}
	}
	for _, name := range []string{"mqtt:", "mqtt:a/#/b", "mqtt:a+", "mqtt:x%u"} {
		if rule(name, Allow).Check() == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

// BenchmarkRightToOneTopic asks for each of 10,000 topics under 10,000 rules of one user, half of them prefixed.
func BenchmarkRightToOneTopic(b *testing.B) {
	rules, names := make([]Rule, 10_000), make([]string, 10_000)
	for i := range rules {
		names[i] = fmt.Sprintf("team-%d.orders-%d", i%100, i)
		rules[i] = Rule{"User:a", "*", names[i], Topic, Literal + Pattern(i%2), Read, Allow}
	}
	policy, host := compile(rules...), netip.IPv6Loopback()
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if !policy.Rights("User:a", host).Allows(Read, Topic, names[i%len(names)]) {
			b.Fatal("denied")
		}
	}
}
