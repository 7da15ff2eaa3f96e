package cli

import (
	"fmt"
	"strings"
	"testing"

	"millrace/meta/config"
)

func TestUpgradeReportsCodecs(t *testing.T) {
	// A config is NAME=VALUE, with a leading + if it is the topic's own.
	described := func(configs string) describedCodec {
		d := describedCodec{effective: map[string]string{}, own: map[string]bool{}}
		for pair := range strings.FieldsSeq(strings.NewReplacer("K=", config.KeepCompressed+"=", "C=", "compression.type=").Replace(configs)) {
			pair, own := strings.CutPrefix(pair, "+")
			name, value, _ := strings.Cut(pair, "=")
			d.effective[name] = value
			d.own[name] = own
		}
		return d
	}
	f := func(broker, topic, want string) {
		t.Helper()
		r := judgeCodecs(map[string]describedCodec{"1": described(broker)}, map[string]describedCodec{"t": described(broker + " " + topic)})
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
