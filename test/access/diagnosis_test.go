package access

import (
	"cmp"
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin"
	"millrace/perf/diagnosis"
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

func TestDiagnosisNamesWhatWasRefused(t *testing.T) {
	f := start(t)
	f.only("describe cluster", "describe topic shown", "describe topic missing", "describe topic * User:bob")
	shown, hidden := f.topic("shown"), f.topic("hidden")
	as := func(id string) *brokertest.Conn {
		c := f.as("bob")
		c.ClientID = &id
		return c
	}
	failLogin := func(id, user string) {
		c := f.dial()
		c.ClientID = &id
		logIn(c, user, "wrong")
	}
	open, secret := as("open"), as("secret")
	want := map[string]string{
		"open Produce": "shown", "open Fetch": "shown", "open Metadata": "missing", "open DeleteRecords": "shown",
		"secret Produce":         diagnosis.Others,
		"known SaslAuthenticate": "bob 127.0.0.1", "unknown SaslAuthenticate": " 127.0.0.1",
	}

	brokertest.Eventually(t, "a sample with all refusals", func() bool {
		answer := make(chan string, 1)
		go func() {
			var text string
			defer func() { answer <- text }()
			text = f.web(basic("alice"), "GET /api/diagnosis?seconds=1")
		}()
		for len(answer) == 0 {
			minimal(open, kmsg.Produce.Int16(), 9, shown)
			minimal(open, kmsg.Fetch.Int16(), 13, shown)
			minimal(open, kmsg.DeleteRecords.Int16(), 2, shown)
			metadata(open, "shown", "missing")
			minimal(secret, kmsg.Produce.Int16(), 13, hidden)
			failLogin("known", "bob")
			failLogin("unknown", "hidden password")
		}

		text := <-answer
		if strings.Contains(text, "hidden") {
			t.Fatalf("a hidden name is shown: %s", text)
		}
		var d admin.Diagnosis
		if err := json.Unmarshal([]byte(text[max(strings.Index(text, "{"), 0):]), &d); err != nil {
			t.Fatal(err, text)
		}
		got := map[string]string{}
		for _, c := range d.Sample.Nodes[0].Clients {
			for _, r := range c.Refusals {
				got[c.ID+" "+r.API] = cmp.Or(r.Topic, r.User+" "+r.Address)
			}
		}
		t.Log(got)
		return maps.Equal(got, want)
	})
}
