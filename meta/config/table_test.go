package config

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// kafkaRows reads the recorded DescribeConfigs response of Apache Kafka 4.4.
func kafkaRows(t *testing.T, file string) map[string][]string {
	t.Helper()
	f, err := os.Open("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	rows := map[string][]string{}
	for s := bufio.NewScanner(f); s.Scan(); {
		if fields := strings.Fields(s.Text()); len(fields) > 0 && fields[0] != "#" {
			rows[fields[0]] = fields[1:]
		}
	}
	return rows
}

func shown(value string, null bool) string {
	if null {
		return "<null>"
	}
	return fmt.Sprintf("%q", value)
}

func TestTopicsHaveTheConfigsOfKafka(t *testing.T) {
	rows := kafkaRows(t, "kafka-4.4-topic.txt")
	r := NewResolver(mustBroker(t, nil), nil, nil)
	for _, e := range r.DescribeTopic(nil) {
		if e.Name == CompressAfter || e.Name == MQTTTopics || !e.Listed() {
			continue
		}
		row := rows[e.Name]
		if row == nil {
			t.Errorf("Kafka has no %s", e.Name)
			continue
		}
		delete(rows, e.Name)
		synonym := "-"
		if len(e.Synonyms) > 0 {
			synonym = e.Synonyms[0].Name
		}
		got := fmt.Sprint([]string{e.Type.String(), shown(e.Value, e.Null), fmt.Sprint(e.ReadOnly), fmt.Sprint(e.Sensitive), synonym})
		if got != fmt.Sprint(row) {
			t.Errorf("%s: %v, Kafka has %v", e.Name, got, row)
		}
		if e.Source != SourceDefault || e.Doc == "" {
			t.Errorf("%s: source %v, doc %q", e.Name, e.Source, e.Doc)
		}
	}
	for name := range rows {
		t.Errorf("%s of Kafka is missing", name)
	}
}

func TestBrokerSettingsAreThoseOfKafka(t *testing.T) {
	rows := kafkaRows(t, "kafka-4.4-broker.txt")
	maps.Copy(rows, kafkaRows(t, "kafka-4.4-unlisted.txt"))
	own := map[string]string{
		"node.id":                  `has a default here`,
		"broker.id":                `means node.id, and is not set unless somebody sets it`,
		"listeners":                `binds loopback here, and is fixed at the start`,
		"log.dir":                  `one directory, of another name`,
		"queued.max.request.bytes": `is bounded here`,
		// A budget in bytes bounds them here.
		"max.incremental.fetch.session.cache.slots": `has a higher default`,
		// Kafka's authorizer reads them, not its broker.
		"super.users":                    `not listed`,
		"allow.everyone.if.no.acl.found": `not listed`,
		// Their values are fixed at the start here.
		"sasl.enabled.mechanisms":             `at start, and SCRAM by default`,
		"sasl.jaas.config":                    `at start`,
		"listener.security.protocol.map":      `at start`,
		"offsets.retention.check.interval.ms": `at start`,
	}
	for _, d := range BrokerDefinitions() {
		if strings.HasPrefix(d.Name, "millrace.") || own[d.Name] != "" {
			continue
		}
		row := rows[d.Name]
		if row == nil {
			t.Errorf("Kafka has no %s", d.Name)
			continue
		}
		delete(rows, d.Name)
		got := fmt.Sprint([]string{d.Type.String(), shown(d.Default, d.Null), fmt.Sprint(d.ReadOnly()), fmt.Sprint(d.Sensitive)})
		if got != fmt.Sprint(row) {
			t.Errorf("%s: %v, Kafka has %v", d.Name, got, row)
		}
	}
	for name := range rows {
		if own[name] == "" {
			t.Errorf("%s of Kafka is missing", name)
		}
	}
}

// TestClassesOfSettings checks that a setting without effect is accepted, and that one asking for a missing feature is refused.
func TestClassesOfSettings(t *testing.T) {
	f := func(name, value, want string) {
		t.Helper()
		_, err := ParseBroker(Settings{name: {Value: value, Origin: "test"}})
		if got := fmt.Sprint(err); want == "" && err != nil || !strings.Contains(got, want) {
			t.Errorf("%s=%s: %v, want %q", name, value, err, want)
		}
	}
	f("log.cleaner.threads", "4", "")
	f("num.io.threads", "16", "")
	f("num.io.threads", "many", "not a number")
	f("process.roles", "broker,controller", "")
	f("ssl.provider", "BC", "cannot be loaded")
	f("ssl.client.auth", "none", "")
	f("authorizer.class.name", "a.b.C", "leave it out")
	f("controller.quorum.auto.join.enable", "true", "")
	if b := mustBroker(t, map[string]string{"log.cleaner.enable": "false"}); b.CleanInterval < 1<<60 {
		t.Errorf("compaction every %v although it is off", b.CleanInterval)
	}
	if err := CheckBrokerConfigs(map[string]string{"sasl.enabled.mechanisms": "PLAIN"}); err == nil {
		t.Error("a refused setting is taken while the broker runs")
	}
}

func TestTableIsSound(t *testing.T) {
	for _, list := range [][]*Definition{TopicDefinitions(), BrokerDefinitions(), GroupDefinitions()} {
		seen := map[string]bool{}
		for _, d := range list {
			if seen[d.Name] {
				t.Errorf("%s stands twice", d.Name)
			}
			seen[d.Name] = true
			if d.Doc == "" || !strings.HasSuffix(d.Doc, ".") || d.Type == 0 || d.Scope == 0 || d.Standing == 0 || d.Importance == 0 {
				t.Errorf("%s is incomplete: %+v", d.Name, d)
			}
			if d.Standing == Refused && d.Reason == "" {
				t.Errorf("%s is refused without a reason", d.Name)
			}
			if !d.Null {
				if _, err := d.parse(d.Default); err != nil {
					t.Errorf("default: %v", err)
				}
			}
			for _, s := range d.Synonyms {
				if BrokerDefinition(s.Name) == nil {
					t.Errorf("synonym %s of %s does not exist", s.Name, d.Name)
				}
			}
		}
	}
}

func TestNearestName(t *testing.T) {
	f := func(scope Scope, name, want string) {
		t.Helper()
		if got := Nearest(scope, name); got != want {
			t.Errorf("nearest to %q: %q, want %q", name, got, want)
		}
	}
	f(ScopeTopic, "retention.mss", "retention.ms")
	f(ScopeTopic, "Retention.MS", "retention.ms")
	f(ScopeTopic, "cleanup_policy", "cleanup.policy")
	f(ScopeTopic, "log.retention.ms", "retention.ms")
	f(ScopeTopic, "retention.hours", "retention.ms")
	f(ScopeTopic, "message.max.bytes", "max.message.bytes")
	f(ScopeTopic, "xyz", "")
	f(ScopeBroker, "listener", "listeners")
	f(ScopeBroker, "num.partition", "num.partitions")
	f(ScopeBroker, "io.backend", "millrace.io.backend")
	f(ScopeBroker, "retention.hours", "log.retention.hours")
	f(ScopeBroker, strings.Repeat("x", 1<<20), "")
}

func TestEachSettingIsOnOnePage(t *testing.T) {
	var active, inactive strings.Builder
	if err := errors.Join(WriteDocumentation(&active), WriteInactiveSettings(&inactive)); err != nil {
		t.Fatal(err)
	}
	for _, d := range slices.Concat(TopicDefinitions(), BrokerDefinitions(), GroupDefinitions()) {
		row, item := "\n| `"+d.Name+"` | ", "\n- `"+d.Name+"`: "
		effective := d.Standing == Effective
		if strings.Contains(active.String(), row) != effective || strings.Contains(inactive.String(), item) == effective {
			t.Errorf("%s (%s) is missing or on the wrong page", d.Name, d.Standing)
		}
	}
}
