package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/test/brokertest"
)

// The sample is what consume writes for one partition: Protobuf values with line feeds, keys and a header.
func TestLoadOfASampleHasItsKeysAndHeaders(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	b := serve(t, t.TempDir(), "--set", "group.initial.rebalance.delay.ms=100")
	wantOutput(t, 0, "", "topic create orders --partitions 6 -b "+b.address)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	const keyBytes, headerBytes, valueBytes = 10, 105, 213
	value := []byte(strings.Repeat("\x0a\x12\xd2", valueBytes/3))
	var records []*kgo.Record
	for i := range 600 {
		records = append(records, &kgo.Record{Key: fmt.Appendf(nil, "key-%06d", i), Value: value,
			Headers: []kgo.RecordHeader{{Key: "trace", Value: make([]byte, 100)}}})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	code, consumed, errOut := run(t, "", "consume", "orders", "--format", "json", "--partition", "0", "-b", b.address)
	sample := filepath.Join(t.TempDir(), "sample.json")
	if err := os.WriteFile(sample, []byte(consumed), 0o644); err != nil || code != 0 {
		t.Fatal(err, errOut)
	}

	result := benchJSON[bench.Result](t, "run "+workloadFile(t, "")+" --sample "+sample+" --broker "+b.address)
	f := result.Parts[0]
	if got := f.Produced.PayloadBytes; f.Settings.Size != valueBytes || got != f.Produced.Records*(keyBytes+headerBytes+valueBytes) {
		t.Errorf("values of %d bytes, and %d bytes in %d records", f.Settings.Size, got, f.Produced.Records)
	}
}
