package operations

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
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
	sees(`50 records; 15 offsets left`, "")
	click("#more")
	sees(`65 records; no more records`, "")
	set("search", "Paid")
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
	sees(`The partitions "some" are not numbers or ranges`, "")
	set("reset-partitions", "all")
	click("#reset > button")
	sees(`Nothing has changed yet.*2\s+40\s+0\s+-40\s+61`, "reset")
	bt.Want(t, "the offset after the preview", c.Committed("billing", topic).Offset, 1)
	click("#reset-apply")
	sees(`The offsets are reset`, "")
	bt.Want(t, "the offset after the reset", c.Committed("billing", topic).Offset, 0)
	browser.wantNoFaults(400)
}

func TestPageSelectsTombstonesAndMatchesCase(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	batch := bt.BatchOf("Oslo", "OSLO", "")
	batch.Records[2].Key = []byte("gone")
	batch.Records[2].Value = nil
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, nil), 0, batch)
	f := func(search, ignoreCase, tombstones, want string) {
		t.Helper()
		browser.fill("Search", search)
		browser.eval("document.getElementById('ignore-case').value = '" + ignoreCase + "'")
		browser.eval("document.getElementById('tombstones').value = '" + tombstones + "'")
		browser.activate("Show")
		browser.sees(want)
	}

	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 390, 900, "light")
	f("oslo", "true", "", "2 records found")
	f("Oslo", "", "", `1 record found.*Oslo`)
	f("", "", "true", `1 record found.*gone\s+null`)
	browser.wantFit("the search")
	browser.wantNoFaults()
}

func TestPageCopiesAndSavesAWholeRecord(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	// The list shows only the start of this value and header, and opening a record of this size does not load the rest.
	long, header, binary := strings.Repeat("é", 150_000)+hostile, strings.Repeat("h", 1000), "\xff\x00\x80binary"
	batch := bt.BatchOf(long, binary)
	batch.Records[0].Key = []byte("<b>key</b>")
	batch.Records[0].Headers = []bt.Header{{Key: "trace", Value: []byte(header)}}
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, nil), 0, batch)

	saved := browser.downloads()
	browser.call("Browser.grantPermissions", map[string]any{"permissions": []string{"clipboardReadWrite", "clipboardSanitizedWrite"}})
	copied := func(button string) string {
		t.Helper()
		browser.activate(button)
		browser.sees("Copied")
		browser.eval("window.pasted = undefined, clipboardOfTest.readText().then((text) => { window.pasted = text; })")
		browser.await("the clipboard", "window.pasted !== undefined")
		return browser.eval("window.pasted")
	}

	browser.show("http://"+b.AdminAddr+"/#/records?topic=t&order=oldest", 390, 900, "light")
	browser.activate("00") // The row begins with its partition and its offset.
	browser.eval("window.clipboardOfTest = navigator.clipboard")
	bt.Want(t, "the copied key", copied("Copy key"), "<b>key</b>")
	bt.Want(t, "the whole value is copied", copied("Copy value") == long, true)
	bt.Want(t, "the whole value is saved", string(saved("Save value", "t-0-0.bin")) == long, true)
	consumed := command(t, b, "", "consume", "t", "--format", "json", "--count", "1")
	record := strings.Replace(string(saved("Save record", "t-0-0.json")), `"topic_partitions":1,`, "", 1)
	bt.Want(t, "the record is saved as consume prints it", record == consumed, true)
	browser.wantFit("the record")

	// Over plain HTTP beyond loopback, a page has no navigator.clipboard.
	browser.activate("00")
	browser.activate("01")
	browser.eval("Object.defineProperty(navigator, 'clipboard', {value: undefined})")
	bt.Want(t, "the copied bytes", copied("Copy value"), "/wCAYmluYXJ5")
	bt.Want(t, "the saved bytes", string(saved("Save value", "t-0-1.bin")), binary)
	browser.wantNoFaults()
}

func TestPageSavesNoRecordOfARecreatedTopic(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	create := func(value string) {
		topic := b.CreateTopic(t, "t", 1, map[string]string{"retention.ms": "-1"})
		bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.NewBatch(bt.Values(1000, strings.Repeat(value, 100_000))...))
	}
	create("old")
	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 1280, 900, "light")
	browser.activate("00")
	wantPost(t, b, "/api/topic/delete", `{"name":"t"}`, 200, "")
	create("new")
	browser.sees("Press Show for its new records")
	for _, button := range []string{"Save record", "Save value", "Show all", "Export"} {
		browser.eval("state.textContent = ''")
		browser.activate(button)
		browser.sees(`Topic "t" was deleted and created again`)
	}
	browser.fill("Search", "")
	browser.press("Enter", "Enter", 13, "\r")
	browser.sees("newnew")
	browser.wantNoFaults(404, 409)
}

func TestPagePagesBackwardsAndNamesTheZone(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	var records []bt.Record
	for n := range int32(200) {
		records = append(records, bt.Record{Value: fmt.Append(nil, "v", n), Timestamp: 1_700_000_000_000 + int64(n), OffsetDelta: n})
	}
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, map[string]string{"retention.ms": "-1"}), 0, bt.NewBatch(records...))
	listed := func(first, last int) {
		t.Helper()
		browser.await(fmt.Sprint("the offsets ", first, " to ", last), fmt.Sprintf(`((rows) => rows.length === Math.abs(%[2]d - %[1]d) + 1 &&
			rows.every((e, i) => e.textContent == %[1]d + i * Math.sign(%[2]d - %[1]d)))
			([...document.querySelectorAll('.records summary > :nth-child(2)')])`, first, last))
	}

	browser.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "America/St_Johns"})
	browser.show("http://"+b.AdminAddr+"/#/records?topic=t&offset=120", 1280, 900, "light")
	listed(120, 169)
	browser.sees(`2023-11-14 18:43:20.120 UTC-03:30`)
	browser.activate("Earlier records")
	listed(70, 169)
	browser.press("Enter", "Enter", 13, "\r") // The button has kept the focus.
	listed(20, 169)

	browser.show("http://"+b.AdminAddr+"/#/records?topic=t&order=newest&time=1700000000180", 390, 900, "light")
	listed(180, 131)
	browser.sees("At, in the zone America/St_Johns")
	browser.activate("Later records")
	listed(199, 131)
	browser.wantFit("the records")
	browser.wantNoFaults()
}

// In Berlin, 02:30 came twice on 27 October 2024, and not at all on 31 March.
func TestPageTellsTheRepeatedHoursApart(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	const first, second = 1_729_989_000_000, 1_729_992_600_000
	topic, c := b.CreateTopic(t, "t", 1, map[string]string{"retention.ms": "-1"}), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(first, "summer")...))
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(second, "winter")...))
	browser.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Europe/Berlin"})
	wantFrom := func(ms int64, records string) {
		t.Helper()
		browser.sees(records + "; no more records")
		bt.Want(t, "the link's time", browser.eval("new URLSearchParams(location.hash).get('time')"), fmt.Sprint(ms))
	}

	browser.show(fmt.Sprint("http://", b.AdminAddr, "/#/records?topic=t&time=", second), 1280, 900, "light")
	browser.sees("no more records")
	wantFrom(second, "1 record")
	browser.choose("at-which", "first, UTC+02:00")
	browser.activate("Show")
	wantFrom(first, "2 records")

	browser.choose("at", "2024-03-31T02:30")
	bt.Want(t, "the refusal", browser.eval("at.validationMessage"), "This time does not exist: the clocks skip it.")
	browser.choose("at", "2024-10-27T03:00")
	bt.Want(t, "a choice after the hour", browser.eval("main.innerText.includes('occurs twice')"), "false")
	browser.activate("Show")
	wantFrom(second+1_800_000, "0 records")

	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":2}}`, 200, "")
	awaitText(t, b, "/api/groups", `"g"`)
	browser.eval("location.hash = '#/group?id=g'")
	browser.fill("Reset offsets in topic", "t")
	browser.fill("Partitions", "all")
	browser.choose("reset-to", "time")
	browser.choose("reset-at", "2024-10-27T02:30")
	browser.choose("reset-at-which", "second, UTC+01:00")
	browser.activate("Preview")
	browser.sees(`Nothing has changed yet.*\n0\s+2\s+1\s`)
	browser.wantNoFaults()
}

func TestPageShowsTheWholeTimeOfARecord(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	topic := b.CreateTopic(t, "t", 1, map[string]string{"retention.ms": "-1"})
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.NewBatch(bt.Values(1_700_000_000_000, "a", "b")...))
	browser.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Kolkata"})
	browser.show("http://"+b.AdminAddr+"/#/records?topic=t", 1280, 900, "light")
	browser.sees(`UTC\+05:30`)
	browser.eval("document.querySelector('.records summary').children[1].textContent = '12,345,678,901,234'")
	for _, width := range []int{1280, 800, 390, 320} {
		browser.resize(width, 900)
		if dir := os.Getenv("MILLRACE_TEST_SHOTS"); dir != "" {
			browser.shot(filepath.Join(dir, fmt.Sprint("times-", width, ".png")))
		}
		bt.Want(t, fmt.Sprint("what is cut off at a width of ", width), browser.eval(
			"[...document.querySelectorAll('.records summary > *')].filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.innerText)"), "")
		browser.wantFit("the records")
	}
	browser.wantNoFaults()
}

func TestPageProducesARecordOnce(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic, c := b.CreateTopic(t, "t", 1, nil), bt.Dial(t, b.Addr)
	var loses atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.AdminAddr})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method == http.MethodPost && loses.Load() {
			return errors.New("the answer is lost")
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	defer front.Close()
	click := func(count int) {
		browser.eval(fmt.Sprintf(`document.querySelector('#produce > button').dispatchEvent(
			new MouseEvent('click', {detail: %d, bubbles: true, cancelable: true}))`, count))
	}

	browser.show(front.URL+"/#/records?topic=t", 1280, 900, "light")
	browser.activate("Produce a record")
	browser.eval("window.asked = 0, window.confirm = () => (window.asked++, false)")
	browser.focus("textarea", "Value")
	browser.call("Input.insertText", map[string]any{"text": "one"})
	click(1)
	browser.sees("Stored in partition 0 at offset 0")
	click(2)
	click(1)
	bt.Want(t, "questions, after a double click and a single one", browser.eval("window.asked"), "1")

	loses.Store(true)
	browser.fill("Key", "two")
	click(1)
	browser.sees("No answer came, so the outcome is unknown")
	bt.Want(t, "the records", c.LogEnd(topic, 0), 2)
	browser.wantNoFaults(502)
}
