package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// snappy has two clients read their own records, young and at rest. The first reads only framed snappy, and the second only bare. They
// are called as `produce|consume ADDR TOPIC COUNT`, make up the values from the offsets, and print the count.
func (r *run) snappy(t *testing.T) {
	if r.broker == nil {
		t.Skip("needs compression at rest, and the broker is from outside")
	}
	const count = "5000"
	for _, client := range []Client{
		{Name: "kafka-protocol", Part: "rust", Command: []string{filepath.Join(Cache(), "rust", "target", "debug", "snappy-client")}},
		{Name: "platformatic", Part: "node", Command: []string{"node", filepath.Join("clients", "platformatic.js")},
			Env: []string{"NODE_PATH=" + filepath.Join(Cache(), "node", "node_modules")}},
	} {
		t.Run(client.Name, func(t *testing.T) {
			if out, err := exec.CommandContext(t.Context(), "../setup/setup.sh", client.Part).CombinedOutput(); err != nil {
				r.missing[client.Name] = string(out)
			}
			r.need(t, client)

			topic := r.topic(t, "framing-"+client.Name)
			do := func(what, when string) {
				if out, err := r.call(client, what, topic, count); err != nil || out != count {
					t.Fatalf("%s %s: %q of %s records: %v", what, when, out, count, err)
				}
			}
			do("produce", "young")
			do("consume", "young")

			young := r.diskBytes(t, topic)
			r.setConfig(t, topic, "millrace.compress.after.ms", "0")
			for deadline := time.Now().Add(halfWithin); r.diskBytes(t, topic) > young/2; time.Sleep(100 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("the topic's %d bytes are not compressed at rest", young)
				}
			}
			r.setConfig(t, topic, "compression.type", "snappy") // Every consumer then gets the codec again, and no cached batch.
			do("consume", "at rest")
		})
	}
}

func (r *run) setConfig(t *testing.T, topic, name, value string) {
	t.Helper()
	altered, err := r.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
}

func (r *run) diskBytes(t *testing.T, topic string) (bytes int64) {
	t.Helper()
	brokers, err := r.admin.DescribeAllLogDirs(t.Context(), kadm.TopicsSet{topic: {0: {}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, dirs := range brokers {
		bytes += dirs.Size()
	}
	return bytes
}
