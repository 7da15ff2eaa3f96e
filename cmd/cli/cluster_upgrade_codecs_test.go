package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
)

// describedAs parses configs of the form NAME=VALUE. A leading + marks a topic's own, and a leading * a dynamic one of the brokers.
// The others are from a file. K and C stand for the two configs of compression.
func describedAs(configs string) describedConfigs {
	d := newDescribedConfigs()
	for pair := range strings.FieldsSeq(strings.NewReplacer("K=", config.KeepCompressed+"=", "C=", "compression.type=").Replace(configs)) {
		source := kmsg.ConfigSourceStaticBrokerConfig
		switch pair[0] {
		case '+':
			source = kmsg.ConfigSourceDynamicTopicConfig
		case '*':
			source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		}
		name, value, _ := strings.Cut(strings.TrimLeft(pair, "+*"), "=")
		d.set(name, &value, source)
	}
	return d
}

func TestUpgradeReportsCodecs(t *testing.T) {
	f := func(broker, topic, want string) {
		t.Helper()
		r := judgeCodecs(map[string]describedConfigs{"1": describedAs(broker)},
			map[string]describedConfigs{"t": describedAs(broker + " " + topic)})
		got := fmt.Sprintf("command %t, dormant %v, declining %v, price %t", r.Command != "", r.Dormant, r.Declining, r.keepsBatches)
		if got != want {
			t.Errorf("brokers %q, topic %q: %s, want %s", broker, topic, got, want)
		}
	}
	f("", "", "command true, dormant [], declining [], price false")
	f("", "+C=producer", "command true, dormant [t], declining [], price false")
	f("", "+C=producer +K=true", "command true, dormant [], declining [], price true")
	f("K=auto", "+C=producer", "command true, dormant [], declining [], price true")
	f("K=auto", "+C=producer +cleanup.policy=compact", "command true, dormant [t], declining [], price true")
	f("K=true", "", "command false, dormant [], declining [], price true")
	f("K=true", "+K=false", "command false, dormant [], declining [t], price true")
	f("K=true", "+K=auto +mqtt.topics=a", "command true, dormant [], declining [], price true")
	f("C=uncompressed", "", "command false, dormant [], declining [], price false")
	f("C=lz4", "", "command false, dormant [], declining [], price true")
}
