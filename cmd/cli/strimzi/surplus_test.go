package strimzi

import (
	"fmt"
	"strings"
	"testing"
)

func labelled(name, label string) string {
	return name + ", labels: {strimzi.io/cluster: " + label + "}"
}

// prune applies files for a label, as the owner o, and compares the diff.
func (m *model) prune(t *testing.T, label, text, want string) {
	t.Helper()
	files := &Files{StrimziCluster: label}
	files.Add("f", []byte(text))
	if got := diff(m.apply(files, pruning("o"), -1)); got != want || len(files.Faults) > 0 {
		t.Errorf("diff %s, faults %v\nwant %s", got, files.Faults, want)
	}
}

// age turns the claims into those that earlier releases write.
func (m *model) age() {
	for _, c := range m.log.Claims() {
		c.Object, c.Label, c.File, c.Paths = "", "", "", nil
		m.log.Add(c.Record())
	}
}

func TestSkippedIsNotRemoved(t *testing.T) {
	const tls = "authentication: {type: tls}\nquotas: {requestPercentage: 1}"
	for _, old := range []bool{false, true} {
		m, other := newModel(), topic("z", "")
		both := func(label, spec string) string {
			return topic(labelled("a", label), spec) + user(labelled("u", label), tls) + other
		}
		m.prune(t, "x", both("x", ""), "+ topic a; + topic z; + user CN=u; + quota request_percentage: 1")
		if old {
			m.age()
		}
		m.prune(t, "x", both("typo", ""), "! topic a; ! user CN=u")
		m.prune(t, "x", both("typo", "topicName: b\npartitions: many"), "! topic a; ! user CN=u")
		m.prune(t, "x", other+"---\nkind: Template\nobjects:\n- {kind: KafkaTopic, metadata: {name: a}}\n"+
			"- {kind: List, items: [{kind: KafkaUser, metadata: {name: u}}]}", "! topic a; ! user CN=u")
		m.prune(t, "x", other, "- topic a; - user CN=u; - quota request_percentage: 1")
	}
}

func TestEachLabelPrunesItsOwn(t *testing.T) {
	m := newModel()
	a, b, c := topic(labelled("a", "x"), ""), topic(labelled("b", "y"), ""), topic(labelled("c", "y"), "")
	m.prune(t, "x", a+b+c, "+ topic a")
	m.prune(t, "y", a+b+c, "+ topic b; + topic c")
	m.prune(t, "x", a+b+c, "")
	m.prune(t, "x", a, "")
	m.prune(t, "", a, "! topic b; ! topic c")
	m.prune(t, "y", c, "- topic b")

	twins := topic(labelled("a", "x"), "config: {retention.ms: -1}") + topic(labelled("a", "y"), "") + c
	m.prune(t, "x", twins, "~ topic a; + config retention.ms: -1")
	m.prune(t, "y", twins, "! topic a; ! config retention.ms: -1 (no record that apply set it)")
}

func TestRenamedIsNotRemoved(t *testing.T) {
	for _, old := range []bool{false, true} {
		m := newModel()
		f := func(text, want string) {
			t.Helper()
			if old {
				m.age()
			}
			m.prune(t, "", text, want)
		}
		f(topic("a", ""), "+ topic a")
		f(topic("a", "topicName: b"), "+ topic b; ! topic a")
		f(topic("a", "topicName: c"), "+ topic c; ! topic b")
		f(topic("other", "topicName: c"), "")
		m.prune(t, "", topic("other", "topicName: __consumer_offsets"), "! topic c")
		f(topic("d", ""), "+ topic d; - topic c") // The topics a and b were given up.
	}
}

func TestRenameSurvivesARunThatFails(t *testing.T) {
	m := newModel()
	m.prune(t, "", topic("a", "topicName: b"), "+ topic b")
	m.age()
	renamed := topic("a", "topicName: c") + topic("d", "")
	m.apply(read(renamed), pruning("o"), 1)
	m.prune(t, "", renamed, "+ topic d")
}

func TestUserOfAnotherTypeLosesItsOldRights(t *testing.T) {
	m := newModel()
	m.prune(t, "", user("a", withPassword), "+ user a; + password")
	m.prune(t, "", user("a, annotations: {strimzi.io/pause-reconciliation: 'true'}", "authentication: {type: tls}"), "")
	m.prune(t, "", user("a", "authentication: {type: tls}"), "- user a; - password")
}

func TestExactRevokesTheOldPrincipalOfAUser(t *testing.T) {
	const tls = "authentication: {type: tls}\n"
	all, exact := rules("{resource: {type: cluster}, operation: All}"), Options{Owner: "o", Exact: true}
	for _, old := range []bool{false, true} {
		m, f := history(t)
		f(exact, user("a", withPassword+"\n"+all), "+ user a; + password; + acl allow All on cluster")
		if old {
			m.age()
		}
		if declared, undeclared := m.apply(read(user("a", tls)), Options{Owner: "o"}, -1).Rights(); declared != 2 || undeclared != 0 {
			t.Errorf("%d and %d rights stay in force, want 2 that --exact revokes", declared, undeclared)
		}
		f(Options{Owner: "o", Exact: true, Login: "a"}, user("a", tls),
			"! user a; ! password (this command's login); ! acl allow All on cluster (this command's login)")
		f(exact, user("a", tls+all), "+ user CN=a; + acl allow All on cluster; - user a; - password; - acl allow All on cluster")
		f(exact, user("a", ""), "- user CN=a; - acl allow All on cluster")
		m.AddQuota("CN=a", "request_percentage", 1) // The old principal was given up.
		f(exact, user("a", ""), "")
	}
}

func TestDamagedFileIsNotRemoved(t *testing.T) {
	f := func(name, text, want string) {
		t.Helper()
		m, before, after := newModel(), read(topic("z", "")), read(topic("z", ""))
		before.Add("one/shop.yaml", []byte(topic("a", "")+topic("b", "")))
		m.apply(before, pruning("o"), -1)
		after.Add(name, []byte(text))
		if got := diff(m.apply(after, pruning("o"), -1)); got != "- topic a; - topic b"+want {
			t.Errorf("%s with %q: %s", name, text, got)
		}
	}
	for _, text := range []string{"", " \r\n", "\ufeff", "---\n", "../common/shop.yaml", `{"message":"Not Found"}`, "404: Not Found", "[]",
		"version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n"} {
		f("two/shop.yaml", text, "; two/shop.yaml")
	}
	for _, text := range []string{"# none\n", "---\n# kind: KafkaTopic\n", "kind: ConfigMap", "[{kind: Secret}]"} {
		f("one/shop.yaml", text, "")
	}
	f("one/values.yaml", "replicas: 3", "")
}

func TestOldClaimWarnsThatItKnowsNoFile(t *testing.T) {
	m, plain := newModel(), Options{Owner: "o"}
	both, part := read(topic("a", "")+topic("b", "")), read(topic("a", ""))
	m.apply(both, plain, -1)
	m.age()
	if w := m.apply(part, plain, -1).Warnings; len(w) != 1 || !strings.HasPrefix(w[0].Text, "topic b counts as removed") {
		t.Error(w)
	}
	m.apply(both, plain, -1)
	if w := m.apply(part, plain, -1).Warnings; len(w) != 0 {
		t.Error(w)
	}
}

func TestRightFromAnotherOwnerIsNamed(t *testing.T) {
	for owner, want := range map[string]int{"one": 0, "/checkout/1": 1} {
		m := newModel()
		m.apply(read(user("a", rules("{resource: {type: cluster}, operations: [All, Read]}"))), Options{Owner: owner}, -1)
		p := m.apply(read(user("a", rules("{resource: {type: cluster}, operation: Read}"))), Options{Owner: "/checkout/2"}, -1)
		if rights, _ := p.Rights(); rights != want || p.Drift() || len(p.Warnings) != 1 ||
			!strings.Contains(p.Warnings[0].Text, "acl allow All on cluster, which owner "+owner) {
			t.Errorf("%s: %d rights, diff %s, warnings %v", owner, rights, diff(p), p.Warnings)
		}
	}
}

func TestManagedCountsForTopicsOnly(t *testing.T) {
	text := user("a, annotations: {strimzi.io/managed: 'false'}", withPassword)
	newModel().prune(t, "", text, "+ user a; + password")
	if warnings := read(text).Warnings; len(warnings) != 1 || !strings.Contains(warnings[0].Text, "topics only") {
		t.Error(warnings)
	}
}

func TestMQTTStateIsNeverPruned(t *testing.T) {
	m := newModel()
	m.create("mqtt.sessions")
	m.log.Add(Claim{claimKey{"o", ID{Topic, "mqtt.sessions"}}, claimValue{TopicID: "1"}}.Record())
	m.prune(t, "", topic("mqtt.retained", "")+topic("mqtt", ""), "+ topic mqtt")
}

func TestExactRevokes(t *testing.T) {
	m, f := history(t)
	may := func(operation string) string {
		return user("a", rules("{resource: {type: cluster}, operation: "+operation+"}"))
	}
	rights := func(options Options, text, want string) {
		t.Helper()
		m.Claims = m.log.Claims()
		if declared, undeclared := NewPlan(read(text), m.Cluster, options).Rights(); fmt.Sprint(declared, undeclared) != want {
			t.Errorf("%d and %d rights stay in force, want %s", declared, undeclared, want)
		}
	}
	plain, exact := Options{Owner: "o"}, Options{Owner: "o", Exact: true}
	f(plain, may("All")+user("b", withPassword)+topic("t", ""),
		"+ topic t; + user a; + acl allow All on cluster; + user b; + password")
	m.AddQuota("a", "request_percentage", 1)
	m.Set(ID{User, "a"}, Item{Type: Password}, PasswordMatches)
	rights(plain, may("Read"), "1 1")
	rights(exact, may("Read"), "0 1")
	f(exact, may("Read"), "~ user a; + acl allow Read on cluster; - quota request_percentage: 1; - acl allow All on cluster; "+
		"! topic t; ! user b; ! password (left the files)")
	f(exact, may("Read")+user("b", "")+topic("t", ""), "~ user b; - password")

	// A named owner keeps what it declares, and a path does not.
	f(Options{Owner: "/checkout/1", Exact: true}, may("Alter"),
		"~ user a; + acl allow Alter on cluster; ! acl allow Read on cluster (owner o declares it)")
	f(Options{Exact: true}, may("Read"), "~ user a; - acl allow Alter on cluster")

	// The login does not shut itself out, unless it needs no ACL.
	self := Options{Owner: "p", Exact: true, Login: "a"}
	f(Options{}, may("Write"), "~ user a; + acl allow Write on cluster")
	f(self, may("Read"), "! user a; ! acl allow Write on cluster (this command's login)")
	m.SuperUsers = []string{"a"}
	f(self, may("Read"), "~ user a; - acl allow Write on cluster")
}

func TestExactDoesNotShortenWhatWasSetByHand(t *testing.T) {
	f := func(defaults Retention, name, value string, want Action) {
		t.Helper()
		m := newModel()
		m.create("a")
		m.Defaults = defaults
		m.Set(ID{Topic, "a"}, Item{Type: Config, Name: name}, value)
		if p := m.apply(read(topic("a", "")), Options{Owner: "o", Exact: true, Prune: true}, -1); p.Changes[0].Steps[0].Action != want {
			t.Errorf("%s with defaults %v, want %c", diff(p), defaults, want)
		}
	}
	stock := DefaultsOf(nil)
	f(stock, "retention.ms", "-1", Keep)
	f(stock, "retention.ms", "604800001", Keep)
	f(stock, "retention.ms", "604800000", Remove)
	f(nil, "retention.ms", "1", Keep)
	f(stock, "retention.bytes", "1000", Remove)
	f(Retention{"retention.bytes": "999"}, "retention.bytes", "1000", Keep)
	f(stock, "cleanup.policy", "compact", Keep)
	f(stock, "cleanup.policy", "", Keep)
	f(stock, "cleanup.policy", "compact,delete", Remove)
	f(stock, "min.compaction.lag.ms", "1", Keep)
	f(stock, "remote.storage.enable", "true", Keep)
	f(stock, "mqtt.topics", "a/#", Keep)
	f(stock, "millrace.keep.compressed", "true", Remove)
	f(Retention{"retention.bytes": "999"}, "millrace.keep.compressed", "true", Keep)
	f(Retention{"retention.bytes": "999"}, "compression.type", "producer", Keep)
	f(Retention{"retention.bytes": "999"}, "compression.type", "uncompressed", Remove)
	f(nil, "max.message.bytes", "1", Remove)

	m, g := history(t)
	m.Defaults = stock
	g(Options{Owner: "o"}, topic("a", "config: {retention.ms: -1}"), "+ topic a; + config retention.ms: -1")
	m.Inherit("a", "retention.ms", "5")
	g(Options{Owner: "o", Exact: true}, topic("a", ""), "~ topic a; - config retention.ms: -1 (the default, 5, keeps less)")
}

func TestPasswordOfASuperUserStays(t *testing.T) {
	password, o := Item{Type: Password}, Options{Owner: "o", Prune: true, Exact: true}
	for name, supers := range map[string][]string{"root": {"root"}, "admin": nil} {
		m, f := history(t)
		m.SuperUsers, m.TellsSuperUsers = supers, supers != nil
		id, file := ID{User, name}, user(name, withPassword)
		f(o, file, "+ user "+name+"; + password")
		m.Set(id, password, PasswordDiffers)
		f(o, file, "! user "+name+"; ! password (protected); f:6")
		m.Set(id, password, PasswordUnchecked)
		f(o, file, "! user "+name+"; ! password (protected)")
		f(o, "", "! user "+name+"; ! password (counts as a super user)")
	}

	m, f := history(t)
	m.TellsSuperUsers = true
	m.Set(ID{User, "admin"}, password, PasswordDiffers)
	f(o, user("admin", withPassword), "~ user admin; ~ password")
}

func TestProtectedUser(t *testing.T) {
	m, f := history(t)
	id, password, admin := ID{User, "admin"}, Item{Type: Password}, user("admin", withPassword)
	o := Options{Owner: "o", Prune: true, Exact: true, Protected: []string{"admin"}}
	f(o, admin, "+ user admin; ! password (protected); f:6")
	m.Set(id, password, PasswordDiffers)
	f(o, admin, "! user admin; ! password (protected); f:6")
	for _, state := range []string{PasswordUnchecked, PasswordMatches} {
		m.Set(id, password, state)
		f(o, admin, "")
	}
	f(o, user("admin", ""), "")
	f(o, admin, "")
	f(o, "", "")
}
