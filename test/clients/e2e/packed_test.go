package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"testing"
)

// packed lets every client write every codec to one topic, and every client read all of it.
func (r *run) packed(t *testing.T) {
	topic, input := r.topic(t, "packed"), r.inputs["tiny"]
	content, err := os.ReadFile(input.Path)
	if err != nil {
		t.Fatal(err)
	}
	all, digest := Input{}, sha256.New()
	produce := func(producer Client, codec, topicCodec string) {
		r.setConfig(t, topic, "compression.type", topicCodec)
		if out, err := r.call(producer, "produce", topic, input.Path, codec); err != nil || out != fmt.Sprint(input.Count) {
			t.Fatalf("%s, %s: %s acknowledged: %v", producer.Name, codec, out, err)
		}
		digest.Write(content)
		all.Count += input.Count
	}
	for _, codec := range codecs()[1:] {
		produce(r.clients[0], "none", codec) // the broker's own compressor
		for _, producer := range r.clients {
			if _, gone := r.missing[producer.Name]; !gone && !producer.Lacks[codec] {
				produce(producer, codec, "producer")
			}
		}
	}
	all.Digest = hex.EncodeToString(digest.Sum(nil))
	for _, consumer := range r.clients {
		t.Run(consumer.Name, func(t *testing.T) {
			r.need(t, consumer)
			r.compare(t, consumer, topic, all)
		})
	}
}
