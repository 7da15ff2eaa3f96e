package operations

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestPagePreviewsGiveNoFalseAllClear(t *testing.T) {
	browser := startChromium(t)
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true", "log.retention.check.interval.ms": "1000"})
	topic, c := b.CreateTopic(t, "t", 3, map[string]string{"max.compaction.lag.ms": "3600000"}), bt.Dial(t, b.Addr)
	for p := range int32(3) {
		c.MustProduce(topic, p, bt.NewBatch(bt.Values(bt.Now()-3600_000, "a", "b", "c")...))
	}
	wantPost(t, b, "/api/group/reset", `{"id":"billing","topic":"t","offsets":{"0":3}}`, 200, "")
	awaitText(t, b, "/api/groups", `"id":"billing"[^}]*"lag":6,[^}]*"uncommitted":2,[^}]*"expires_in_seconds"`)
	awaitText(t, b, "/api/topic/groups?name=t", `"id":"billing"[^}]*"lag":6,"uncommitted":2`)
	awaitText(t, b, "/api/group?id=billing", `^[^\[]*"lag":6,.*"uncommitted_list":\[{"topic":"t","partition":1,"offset":0,"lag":3,`)

	browser.show("http://"+b.AdminAddr+"/#/topic?name=t&tab=configs", 1280, 900, "light")
	f := func(name, value, question string) {
		t.Helper()
		browser.activate("Edit " + name)
		browser.fill(name, value)
		browser.decline(t, "Save", question)
		browser.activate("Cancel")
	}
	f("retention.ms", "1 s", "Group billing has not read 6 of them, counting all 6 in partitions where it has no offset.")
	f("retention.ms", "4 h", "Group billing may lose records in 3")
	f("cleanup.policy", "compact", "This deletes at most 9 records")
	bt.RequireCode(t, "alter", c.AlterTopic("t", bt.Change("cleanup.policy", 0, new("compact"))), 0)
	f("max.compaction.lag.ms", "30 min", "Of these, 9 are left to compaction")
	browser.wantNoFaults()
}

func TestPageRefusesAResetToRecordsThatHaveGoneSinceItsPreview(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic, c := b.CreateTopic(t, "t", 1, nil), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.Numbered(0, 10))
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":9}}`, 200, "")
	awaitText(t, b, "/api/groups", `"g"`)

	browser.show("http://"+b.AdminAddr+"/#/group?id=g", 1280, 900, "light")
	browser.sees("Preview")
	browser.fill("Reset offsets in topic", "t")
	browser.fill("Partitions", "all")
	browser.activate("Preview")
	browser.sees(`Nothing has changed yet.*\n0\s+9\s+0\s`)
	wantPost(t, b, "/api/records/delete", `{"name":"t","partition":0,"before":4}`, 200, "")
	browser.activate("Reset offsets")
	browser.sees("now starts at offset 4, after 0, so nothing was reset")
	bt.Want(t, "the offset after the refusal", c.Committed("g", topic).Offset, 9)

	browser.activate("Preview")
	browser.sees(`Nothing has changed yet.*\n0\s+9\s+4\s`)
	browser.activate("Reset offsets")
	browser.sees("The offsets are reset")
	bt.Want(t, "the offset", c.Committed("g", topic).Offset, 4)
	browser.wantNoFaults(409)
}

func TestPageSaysWhereAResetLeavesTheLog(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic, c := b.CreateTopic(t, "t", 2, nil), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.Numbered(0, 10))
	c.MustProduce(topic, 1, bt.Numbered(0, 100))
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":5,"1":5}}`, 200, "")
	awaitText(t, b, "/api/groups", `"g"`)

	browser.show("http://"+b.AdminAddr+"/#/group?id=g", 1280, 900, "light")
	browser.fill("Reset offsets in topic", "t")
	browser.fill("Partitions", "all")
	f := func(to, value, told, notes string) {
		t.Helper()
		browser.choose("reset-to", to)
		browser.choose("reset-at", value)
		browser.activate("Preview")
		browser.sees("Nothing has changed yet")
		bt.Want(t, "the summary", browser.eval("document.getElementById('reset-told').innerText"), "Nothing has changed yet."+told)
		bt.Want(t, "the notes", browser.eval("[...document.querySelectorAll('[data-label=Note]')].map((e) => e.innerText).join('|')"), notes)
		browser.wantFit("the preview")
	}
	const outside, late = " What you asked for is outside of the log in ", "no record is that late, so this is the end of the log"
	f("offset", "50", outside+"1 partition: see Note.", "50 is outside of the log, 0 to 10|–")
	f("offset", "10", "", "–|–")
	f("shift", "-6", outside+"2 partitions: see Note.", "-1 is outside of the log, 0 to 10|-1 is outside of the log, 0 to 100")
	f("time", "2200-01-01T00:00", outside+"2 partitions: see Note.", late+"|"+late)
	browser.wantNoFaults()
}
