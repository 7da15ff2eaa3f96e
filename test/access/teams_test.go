package access

import (
	"fmt"
	"strings"
	"testing"

	"millrace/meta/config"
	"millrace/test/brokertest"
)

func TestDeadLettersNeedTheRightsOfWhoDirectsThem(t *testing.T) {
	f := start(t)
	jobs := f.topic("jobs")
	(&brokertest.ShareMember{Conn: f.root, Group: "g", ID: "a", Topics: []string{jobs.Name}}).Join()
	alice := f.as("alice")
	set := func(name, value string, want int16, rules ...string) {
		t.Helper()
		f.only(append(rules, "all group")...)
		f.equal(alice.SetGroupConfig("g", name, value), want)
	}
	set(config.DeadLetterTopic, "dlq.theirs", 29, "read topic jobs", "write topic dlq.own")
	set(config.DeadLetterTopic, "dlq.own", 29, "write topic dlq.own")
	set(config.DeadLetterTopic, "dlq.own", 0, "read topic jobs", "write topic dlq.own")
	set("share.delivery.count.limit", "3", 0)
	set(config.DeadLetterCopyRecord, "true", 29, "write topic dlq.own")
	set(config.DeadLetterTopic, "", 0)
}

func TestTrafficIsToldApartByUserAndTopic(t *testing.T) {
	f := start(t, "compression.type=uncompressed") // The stored bytes then differ from the produced ones.
	f.only("all topic * User:alice", "all topic * User:bob")
	logs, orders := f.topic("logs"), f.topic("orders")
	alice, bob := f.as("alice"), f.as("bob")
	alice.MustProduce(logs, 0, brokertest.BatchOf(strings.Repeat("x", 200_000)).Compressed(brokertest.Zstd))
	bob.MustProduce(orders, 0, brokertest.BatchOf(strings.Repeat("x", 1000)))
	bob.Fetch(logs, 0, 0)
	row := func(user, topic, produced, stored, fetched string) string {
		return fmt.Sprintf(`\{"user":"%s","client":"[^"]*","topic":"%s","produced_bytes":%s,"stored_bytes":%s,"fetched_bytes":%s,[^}]*\}`,
			user, topic, produced, stored, fetched)
	}
	f.wantWeb(basic("admin"), "GET /api/traffic?sort=stored", `200 .*"rows":\[`+row("alice", "logs", `\d{2,3}`, `200\d{3}`, "0")+","+
		row("bob", "orders", `1\d{3}`, `1\d{3}`, "0")+","+row("bob", "logs", "0", "0", `200\d{3}`)+`\]`)
	f.wantWeb(basic("admin"), "GET /api/traffic?by=user&filter=bob", `200 .*"rows":\[`+row("bob", "", `1\d{3}`, `1\d{3}`, `200\d{3}`)+`\]`)
	f.only("describe cluster", "describe topic orders")
	if got := f.wantWeb(basic("alice"), "GET /api/traffic", `200 .*"orders"`); strings.Contains(got, "logs") {
		t.Errorf("a hidden topic is named: %s", got)
	}
}
