package strimzi

import (
	"fmt"
	"regexp"
	"testing"
)

func wantWarnings(t *testing.T, text string, c *Cluster, pattern string) {
	t.Helper()
	files := read(text)
	notes, faults := files.CompareDefaults(c)
	for _, fault := range faults {
		notes = append(notes, Note{fault.Place, "FAULT " + fault.Text})
	}
	if got := fmt.Sprint(notes); !regexp.MustCompile(`^\[`+pattern+`\]$`).MatchString(got) || len(files.Faults) > 0 {
		t.Errorf("%s\nwarnings %s, faults %v; want %s", text, got, files.Faults, pattern)
	}
}

func TestDefaultsOfAKafkaResource(t *testing.T) {
	f := func(name, config string, here Retention, pattern string) {
		t.Helper()
		wantWarnings(t, "apiVersion: kafka.strimzi.io/v1\nkind: Kafka\nmetadata: {name: "+name+"}\nspec: {kafka: {config: "+config+"}}\n"+
			topic(labelled("a", "x"), ""), &Cluster{Defaults: here}, pattern)
	}
	stock := DefaultsOf(nil)
	f("x", "{log.retention.hours: 720}", stock, "f:3: .* retention.ms=2592000000, which keeps more than this cluster's 604800000: .*")
	f("x", "{log.retention.hours: -1}", nil, "f:3: .* retention.ms=-1, which keeps more than the usual default, 604800000: .*")
	f("x", "{log.retention.hours: 720, log.retention.minutes: 1}", stock, "")
	f("x", "{log.retention.minutes: 1, log.retention.ms: 6.048e+09}", stock, ".* retention.ms=6048000000, .*")
	f("x", "{log.cleanup.policy: compact}", stock, ".* cleanup.policy=compact, .*")
	f("x", "{}", DefaultsOf(map[string]string{"log.retention.bytes": "1000"}), ".* retention.bytes=-1, .*")
	f("x", "[not, a, mapping]", stock, "")
	f("y", "{log.retention.hours: 720}", stock, "")
}

func TestDefaultsOfAnExportsSource(t *testing.T) {
	source := newModel()
	for _, name := range []string{"a", "b", "compacted", "own"} {
		source.create(name)
		for config, value := range DefaultsOf(map[string]string{"log.retention.hours": "720"}) {
			source.Inherit(name, config, value)
		}
	}
	source.Set(ID{Topic, "compacted"}, Item{Type: Config, Name: "cleanup.policy"}, "compact")
	source.Set(ID{Topic, "own"}, Item{Type: Config, Name: "retention.ms"}, "1")
	source.Set(ID{Topic, "own"}, Item{Type: Config, Name: "millrace.acks.fsync"}, "true")
	text, warnings, err := Export(source.Cluster, "")
	want := regexp.MustCompile(`^\[for topic a and 1 more, .* retention.ms=2592000000, [^=]* Kafka does not know the config millrace.acks`)
	if err != nil || !want.MatchString(fmt.Sprint(warnings)) {
		t.Errorf("%q, %v", warnings, err)
	}
	wantWarnings(t, string(text), source.Cluster, "")
	wantWarnings(t, string(text), &Cluster{Defaults: DefaultsOf(map[string]string{"log.retention.ms": "-1"})}, "")
	wantWarnings(t, string(text), &Cluster{Defaults: DefaultsOf(nil)},
		"f:5: FAULT at the source of the export, topic a and 1 more had the default retention.ms=2592000000, [^=]*")
}
