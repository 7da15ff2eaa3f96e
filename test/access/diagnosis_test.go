package access

import (
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func TestDiagnosisHidesTopicsAndQuotas(t *testing.T) {
	f := start(t)
	f.only("describe cluster", "all topic * User:bob")
	f.quota(new("bob"), nil, "producer_byte_rate", 123)
	topic := f.topic("hidden")
	f.as("bob").MustProduce(topic, 0, brokertest.BatchOf(strings.Repeat("x", 100_000)))

	var got string
	brokertest.Eventually(t, "a sample with traffic", func() bool {
		answer := make(chan string, 1)
		go func() {
			var text string
			defer func() { answer <- text }()
			text = f.web(basic("alice"), "GET /api/diagnosis?seconds=1")
		}()
		for len(answer) == 0 {
			f.root.MustProduce(topic, 0, brokertest.BatchOf("a"))
		}
		got = <-answer
		return strings.Contains(got, `"flows"`)
	})
	if strings.Contains(got, "hidden") || strings.Contains(got, `"limit":123`) || !strings.Contains(got, "producer_byte_rate") {
		t.Errorf("want the throttle, without its limit and the topic's name: %s", got)
	}
}
