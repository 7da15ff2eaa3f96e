package strimzi

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// model is a cluster that runs plans.
type model struct {
	*Cluster
	log     ClaimLog
	created int
}

func newModel() *model { return &model{Cluster: NewCluster()} }

func (m *model) create(name string) {
	m.created++
	m.TopicIDs[name] = strconv.Itoa(m.created)
	m.Resources[ID{Topic, name}] = Items{{Type: Partitions}: "1", {Type: Replicas}: "1"}
}

// apply makes up to limit changes, or all if it is negative.
func (m *model) apply(files *Files, options Options, limit int) *Plan {
	m.Claims = m.log.Claims()
	p := NewPlan(files, m.Cluster, options)
	if len(p.Faults) > 0 {
		return p
	}
	if limit < 0 || limit > len(p.Changes) {
		limit = len(p.Changes)
	}
	for _, c := range p.Changes[:limit] {
		if c.Kind == Topic && c.Action == Add {
			m.create(c.Name)
		}
		for _, s := range c.Steps {
			if s.Action == Remove {
				delete(m.Resources[c.ID], s.Item)
			} else if s.Action != Keep {
				m.Set(c.ID, s.Item, s.New)
			}
		}
		if c.Kind == Topic && c.Action == Remove || len(m.Resources[c.ID]) == 0 {
			delete(m.Resources, c.ID)
		}
	}
	for _, claim := range p.Claims(limit) {
		m.log.Add(claim.Record())
	}
	return p
}

func (m *model) wantExportable(t *testing.T) {
	t.Helper()
	text, _, err := Export(m.Cluster, "c")
	files := read(string(text))
	if err != nil || len(files.Faults) > 0 || len(files.Resources) != len(m.Resources) {
		t.Fatalf("%v, %v, %d resources:\n%s", err, files.Faults, len(m.Resources), text)
	}
	if p := NewPlan(files, &Cluster{Resources: m.Resources}, Options{}); p.Drift() {
		t.Fatalf("%s\ndiffers from its cluster: %s", text, diff(p))
	}
}

func diff(p *Plan) string {
	var lines []string
	for _, c := range p.Changes {
		lines = append(lines, fmt.Sprintf("%c %s", c.Action, c.ID))
		for _, s := range c.Steps {
			s.Reason, _, _ = strings.Cut(s.Reason, ":")
			lines = append(lines, s.String())
		}
	}
	for _, fault := range p.Faults {
		lines = append(lines, fault.Place.String())
	}
	return strings.Join(lines, "; ")
}

// history returns a model, and a function that applies files to it and compares the diff.
func history(t *testing.T) (*model, func(options Options, text, want string)) {
	m := newModel()
	return m, func(options Options, text, want string) {
		t.Helper()
		files := read(text)
		if got := diff(m.apply(files, options, -1)); got != want || len(files.Faults) > 0 {
			t.Errorf("diff %s, faults %v\nwant %s", got, files.Faults, want)
		}
	}
}

func pruning(owner string) Options { return Options{Owner: owner, Prune: true} }

func TestPlanOfATopic(t *testing.T) {
	m, f := history(t)
	o, id := Options{Owner: "o"}, ID{Topic, "a"}
	f(o, topic("a", "partitions: 2\nconfig: {x: 'a, b', y: 1}"), "+ topic a; + partitions: 2; + config x: a, b; + config y: 1")
	m.Set(id, Item{Type: Config, Name: "x"}, "a,b")
	m.Set(id, Item{Type: Config, Name: "y"}, "1.0")
	m.Set(id, Item{Type: Config, Name: "leader.replication.throttled.replicas"}, "*")
	f(o, topic("a", "config: {x: 'a, b', y: 1}"), "")
	f(pruning("o"), topic("a", "partitions: 1\nreplicas: 3\nconfig: {x: 'a,b', y: 1}"),
		"! topic a; ! partitions: 2 (the files say 1); ! replicas: 1 (the files say 3); f:6; f:7")
	f(o, topic("a", "partitions: 10\nconfig: {y: 2}"),
		"~ topic a; ~ partitions: 2 -> 10; ~ config y: 1.0 -> 2; ! config x: a,b (left the files)")
	m.Set(id, Item{Type: Config, Name: "z"}, "1")
	f(pruning("o"), topic("a", "config: {y: 2}"), "~ topic a; - config x: a,b; ! config z: 1 (no record that apply set it)")
	f(o, "", "! topic a")
	f(pruning("other"), "", "")
	f(pruning("o"), "", "- topic a")
	f(pruning("o"), "", "")
}

func TestPruneSpares(t *testing.T) {
	m, f := history(t)
	a := topic("a", "")
	f(pruning("o"), a, "+ topic a")
	m.create("a")
	f(pruning("o"), "", "") // It was created again by hand.

	f(pruning("o"), a, "")
	f(pruning("o"), topic("a, annotations: {strimzi.io/managed: 'false'}", "partitions: 5"), "")
	f(pruning("o"), "", "")

	f(pruning("o"), a, "")
	f(pruning("p"), a, "")
	f(pruning("o"), "", "! topic a")
	f(pruning("p"), topic("a, annotations: {strimzi.io/pause-reconciliation: 'true'}", "partitions: 5"), "")
	f(pruning("p"), "", "- topic a")
}

func TestOwnersTakeOverFromPaths(t *testing.T) {
	for owners, want := range map[[2]string]string{
		{"/d", "o"}: "-", {"/d/a.yaml", "/d"}: "-", {"/d", "/d/a.yaml"}: "!", {"/d2", "/d"}: "!", {"o", "/d"}: "!",
	} {
		_, f := history(t)
		f(pruning(owners[0]), topic("a", ""), "+ topic a")
		f(pruning(owners[1]), topic("a", ""), "")
		f(pruning(owners[1]), "", want+" topic a")
	}
}

func TestPlanOfAUser(t *testing.T) {
	m, f := history(t)
	rule, id, password := rules("{resource: {type: cluster}, operation: Alter}"), ID{User, "a"}, Item{Type: Password}
	m.Set(id, password, PasswordMatches)
	f(pruning("o"), user("a", rule), "~ user a; + acl allow Alter on cluster")
	f(pruning("o"), "", "- user a; - acl allow Alter on cluster") // The password was set by hand.

	m.Set(id, password, PasswordUnchecked)
	if NewPlan(read(user("a", withPassword)), m.Cluster, Options{}).Drift() {
		t.Error("a password that cannot be checked counts as drift")
	}
	m.Set(id, password, PasswordDiffers)
	self := Options{Owner: "o", Prune: true, Login: "a"}
	f(self, user("a", withPassword)+user("b", withPassword), "+ user b; + password; ~ user a; ~ password")
	f(self, "", "- user b; - password; ! user a; ! password (this command's login)")
	f(pruning("o"), "", "- user a; - password")

	m.NoACLs = true
	f(pruning("o"), user("a", rule), "+ user a; + acl allow Alter on cluster; f:9")
}

func TestClaimsKeepTheirStoredForm(t *testing.T) {
	files := read(topic("b, labels: {strimzi.io/cluster: c}", "topicName: a\nconfig: {x: 1}") + user("a", withPassword+"\nquotas: {requestPercentage: 1}\n"+
		rules("{resource: {type: topic, name: t, patternType: prefix}, operation: Read, host: '::1'}")))
	m, got := newModel(), ""
	for _, claim := range m.apply(files, Options{Owner: "o", Paths: []string{"/d"}}, -1).Claims(2) {
		key, value := claim.Record()
		got += fmt.Sprintf("%s %s\n", key, value)
	}
	want := `{"owner":"o","kind":"user","name":"a"} ` +
		`{"items":["acl allow Read on topic prefix \"t\" from ::1","password","quota request_percentage"],"object":"a",` +
		`"file":"f","paths":["/d"]}` + "\n" +
		`{"owner":"o","kind":"topic","name":"a"} {"topic_id":"1","items":["config x"],"object":"b","label":"c","file":"f","paths":["/d"]}` + "\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func randomFiles(random *rand.Rand) *Files {
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	text := ""
	for _, name := range []string{"a", "A_b", "'yes'"} {
		if random.IntN(2) == 0 {
			text += topic(name, pick("", "partitions: 1", "partitions: 3")+"\nconfig: {"+pick("", "x: 1", "x: 0.5, y: true", "y: 'a: b'")+"}")
		}
		if random.IntN(2) == 0 {
			text += user(name, pick("", withPassword, "authentication: {type: tls}")+"\n"+pick("", "quotas: {requestPercentage: 2.5}")+"\n"+
				rules("{resource: {type: "+pick("cluster", "group, name: '*'")+"}, type: "+pick("allow", "deny")+
					", operations: ["+pick("Read", "All, Read")+"]}"))
		}
	}
	return read(text)
}

// Two owners apply random files, some runs fail halfway, and somebody edits the cluster by hand.
func TestRandomHistories(t *testing.T) {
	seed, _ := strconv.ParseUint(os.Getenv("MILLRACE_TEST_SEED"), 10, 64)
	for history := range uint64(40) {
		t.Run(fmt.Sprintf("MILLRACE_TEST_SEED=%d,history=%d", seed, history), func(t *testing.T) {
			random, m := rand.New(rand.NewPCG(seed, history)), newModel()
			ever := map[string]map[string]bool{"o": {}, "p": {}} // what each owner has declared at any time
			now := map[string][]*Declared{}                      // the files of its last run, if that was complete
			for range 25 {
				owner, other := "o", "p"
				if random.IntN(2) == 0 {
					owner, other = other, owner
				}
				if random.IntN(8) == 0 {
					m.Set(ID{User, "a"}, Item{Type: Quota, Name: "producer_byte_rate"}, "1")
				}
				options, files := Options{Owner: owner, Prune: random.IntN(2) == 0, Exact: random.IntN(3) == 0}, randomFiles(random)
				before, limit := contents(m.Resources), max(-1, random.IntN(12)-8)
				p := m.apply(files, options, limit)
				declared, others, after := declaredIn(files.Resources), declaredIn(now[other]), contents(m.Resources)
				for key, value := range before {
					_, stays := after[key]
					_, wanted := declared[key]
					_, shared := others[key]
					topic, _, _ := strings.Cut(key, "/")
					if _, topicStays := after[topic]; stays && strings.HasSuffix(key, "partitions") && after[key] < value {
						t.Fatalf("%s was lowered: %s", key, diff(p))
					} else if !stays && (topicStays || key == topic || strings.HasPrefix(key, "user")) &&
						(wanted || shared || !(options.Prune && ever[owner][key] || options.Exact && declares(files, topic))) {
						t.Fatalf("%s was deleted: %s", key, diff(p))
					}
				}
				for key := range declared {
					ever[owner][key] = true
				}
				if now[owner] = nil; limit < 0 && len(p.Faults) == 0 {
					now[owner] = files.Resources
					m.wantSettled(t, files, options)
				}
			}
			m.wantExportable(t)
		})
	}
}

// declares reports whether a document is for the resource. That of a user stands for its principals with and without a certificate.
func declares(files *Files, resource string) bool {
	return slices.ContainsFunc(files.Resources, func(d *Declared) bool {
		return string(d.Kind)+" "+d.object == strings.Replace(resource, subjectPrefix, "", 1)
	})
}

// wantSettled checks that the cluster has what the files declare, and that a second run does and writes nothing.
func (m *model) wantSettled(t *testing.T, files *Files, options Options) {
	t.Helper()
	actual := contents(m.Resources)
	for key, value := range declaredIn(files.Resources) {
		if got, ok := actual[key]; !ok || got != value {
			t.Fatalf("%s is %q, want %q", key, got, value)
		}
	}
	if p := m.apply(files, options, -1); !maps.Equal(actual, contents(m.Resources)) || len(p.Claims(len(p.Changes))) > 0 {
		t.Fatalf("the second run: %s; claims %v", diff(p), p.Claims(len(p.Changes)))
	}
}

// contents returns each topic and each item, as RESOURCE/ITEM.
func contents(resources map[ID]Items) map[string]string {
	flat := map[string]string{}
	for id, items := range resources {
		if id.Kind == Topic {
			flat[id.String()] = ""
		}
		for item, value := range items {
			flat[id.String()+"/"+item.String()] = value
		}
	}
	return flat
}

func declaredIn(resources []*Declared) map[string]string {
	byID := map[ID]Items{}
	for _, d := range resources {
		byID[d.ID] = d.Items
	}
	return contents(byID)
}
