package operations

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	bt "millrace/test/brokertest"
)

// TestPageWorksWithRecords reads, searches, tails and produces records, and resets a group.
func TestPageWorksWithRecords(t *testing.T) {
	browser := startChromium(t)
	b, topic := registryBroker(t)
	c := bt.Dial(t, b.Addr)
	sees := func(pattern, shot string) {
		t.Helper()
		browser.await(pattern, "/"+pattern+"/s.test(document.body?.innerText)")
		if dir := os.Getenv("MILLRACE_TEST_SHOTS"); dir != "" && shot != "" {
			browser.shot(filepath.Join(dir, shot+".png"))
		}
	}
	set := func(id, value string) {
		browser.eval("(e => { e.value = `" + value +
			"`; for (const kind of ['input', 'change']) e.dispatchEvent(new Event(kind, {bubbles: true})); })(document.getElementById('" +
			id + "'))")
	}
	click := func(selector string) { browser.eval("document.querySelector('" + selector + "').click()") }

	browser.show("http://"+b.AdminAddr+"/#/records?topic=orders", 1280, 900, "light")
	sees(`Produce a record.*5 records; no more records.*Avro.*Oslo.*Protobuf.*damaged.*JSON Schema.*shipped.*undecoded`, "")
	click(".records > :first-child summary")
	sees(`Value \(Avro, schema 3\)\s*{\n  "order": 1043,\n  "city": "Oslo"`, "decoded")
	click(".records > :first-child summary")
	click(".records > :nth-child(4) summary")
	click(".records > :last-child summary")
	sees(`"total": 12345678901234567890.50,\n  "2": \[\],\n  "1": "<img src=x>".*Not decoded by schema 99.*404.*AAAAAGP`, "undecoded")

	c.MustProduce(topic, 2, bt.BatchOf(slices.Repeat([]string{"filler"}, 60)...))
	click("#browse > button")
	sees(`50 records; 15 offsets are left`, "")
	click("#more")
	sees(`65 records; no more records`, "")
	set("search", "PAID")
	click("#browse > button")
	sees(`1 record found, 65 searched; no more records. 1 could not be decoded.*Oslo`, "search")

	set("search", "")
	set("order", "tail")
	click("#browse > button")
	sees(`0 records; waiting for more`, "")
	x := c.NewTransactor(topic)
	bt.Want(t, "produce", x.Produce(12, "pending"), bt.ErrNone)
	sees(`open transaction\s*pending`, "")
	bt.Want(t, "abort", x.End(5, false), bt.ErrNone)
	click(".panel summary")
	set("new-key", "order-1044")
	set("new-partition", "1")
	set("new-value", "<b>typed</b>")
	set("new-headers", "trace")
	click("#produce > button")
	sees(`not NAME=VALUE: trace`, "")
	set("new-headers", "trace=a=b")
	click("#produce > button")
	sees(`Stored in partition 1 at offset 2.*<b>typed<.b>`, "")
	sees(`abort marker.*aborted\s*pending`, "tail")
	bt.Want(t, "the header", string(c.Records(topic, 1, 2)[0].Headers[0].Value), "a=b")

	wantPost(t, b, "/api/group/reset", `{"id":"billing","topic":"orders","offsets":{"0":1,"2":40}}`, 200, "")
	awaitText(t, b, "/api/groups", "billing")
	browser.activate("Groups")
	sees(`billing\s+Empty\s+0\s+2\s+24`, "")
	browser.activate("Configs")
	sees(`max.message.bytes\s+2 MB \(2000000\)\s+Edit\s+this topic.*`+
		`1 day \(86400000\)\s+Edit\s+the broker.s settings: log.retention.hours`,
		"topic")
	browser.eval("location.hash = '#/group?id=billing'")
	sees(`orders\s+2\s+–\s+40.*Preview`, "")
	set("reset-partitions", "some")
	click("#reset > button")
	sees(`neither a number nor a range`, "")
	set("reset-partitions", "")
	click("#reset > button")
	sees(`2\s+40\s+0\s+-40\s+61.*Nothing has changed yet`, "reset")
	bt.Want(t, "the offset after the preview", c.Committed("billing", topic).Offset, 1)
	click("#reset-apply")
	sees(`The offsets are reset`, "")
	bt.Want(t, "the offset after the reset", c.Committed("billing", topic).Offset, 0)
	browser.wantNoFaults(400)
}
