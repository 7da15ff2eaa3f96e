package operations

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func writableBroker(t *testing.T) *bt.Broker {
	return startWithPage(t, map[string]string{"millrace.admin.write": "true"})
}

func TestPageCreatesAndDeletesATopic(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	c := bt.Dial(t, b.Addr)
	create := func(name, replicas, configs, want string) {
		t.Helper()
		browser.fill("Name", name)
		browser.fill("Replicas", replicas)
		browser.fill("Configs", configs)
		browser.activate("Create topic")
		browser.sees(want)
		browser.wantFit(want)
	}
	browser.show("http://"+b.AdminAddr+"/#/topics", 390, 900, "light")
	browser.activate("New topic")
	browser.fill("Partitions", "2")
	create("made/here", "", "", "INVALID_TOPIC_EXCEPTION")
	create("made", "2", "", "INVALID_REPLICATION_FACTOR")
	create("made", "1", "<b>compact</b>", "not NAME=VALUE: <b>compact</b>")
	create("made", "1", "cleanup.policy=", "cleanup.policy: Give delete, compact or both")
	create("made", "1", "a=1\na=2", "given twice: a")
	create("made", "1", "retention.ms=3m", `retention.ms: "3m" could mean minutes or months`)
	create("made", "1", "retention.ms=long", `long.*\(INVALID_CONFIG\)\. Give.*Units work too`)
	create("made", "1", "retention.ms = 1.5 days\n\nsegment.bytes=16MiB", `Topic made.*Created .*, id \S{22}`)
	bt.Want(t, "retention.ms", *c.TopicConfig(t, "made", "retention.ms").Value, "129600000")
	bt.Want(t, "segment.bytes", *c.TopicConfig(t, "made", "segment.bytes").Value, "16777216")

	submit := func(field, text, button, want string) {
		t.Helper()
		browser.fill(field, text)
		browser.activate(button)
		browser.sees(want)
	}
	browser.fill("New partition count", "9")
	browser.decline(t, "Add partitions", "keys then move")
	browser.eval("window.confirm = () => true")
	submit("New partition count", "2", "Add partitions", "INVALID_PARTITIONS")
	submit("New partition count", "3", "Add partitions", `\n2\s+healthy`)

	topic := bt.Topic{Name: "made"}
	c.MustProduce(topic, 0, bt.BatchOf("a", "b", "c"))
	browser.fill("Partition", "0")
	browser.eval("window.confirm = () => false")
	submit("Before offset", "3", "Delete records", "Nothing was deleted")
	browser.eval("window.confirm = () => true")
	submit("Before offset", "9", "Delete records", "OFFSET_OUT_OF_RANGE")
	submit("Before offset", "2", "Delete records", `\s2\s+3\s+3\s`)
	bt.Want(t, "the log start offset", c.LogStart(topic, 0), 2)

	submit("Type the topic's name", "mad", "Delete topic", "not the name")
	bt.Want(t, "the topic exists", c.TopicExists("made"), true)
	submit("Type the topic's name", "made", "Delete topic", "0 of 0")
	browser.wantNoFaults(400, 404) // A refresh of the topic's view may race with its deletion.
}

func TestPageChangesNoRecreatedTopic(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	c := bt.Dial(t, b.Addr)
	topic := b.CreateTopic(t, "t", 1, nil)
	recreate := func() {
		wantPost(t, b, "/api/topic/delete", `{"name":"t"}`, 200, "")
		topic = b.CreateTopic(t, "t", 1, nil)
		c.MustProduce(topic, 0, bt.BatchOf("new"))
	}
	// f submits a form on a paused page, which still shows the earlier topic.
	f := func(view, opener, field, text string) {
		t.Helper()
		browser.show("about:blank", 1280, 900, "light")
		browser.show("http://"+b.AdminAddr+"/#/"+view, 1280, 900, "light")
		browser.eval("window.confirm = () => true")
		if opener != "" {
			browser.activate(opener)
		}
		browser.fill(field, text)
		browser.eval(`document.getElementById("pause").click()`)
		recreate()
		browser.press("Enter", "Enter", 13, "\r")
		browser.sees(`"t" was deleted and created again`)
		bt.Want(t, "the log start offset", c.LogStart(topic, 0), 0)
	}
	c.MustProduce(topic, 0, bt.BatchOf("old"))
	f("topic?name=t", "", "Partition", "0")
	f("topic?name=t", "", "New partition count", "2")
	f("topic?name=t&tab=configs", "Edit retention.ms", "retention.ms", "9d")
	f("records?topic=t", "Produce a record", "Key", "k")
	f("topic?name=t", "", "Type the topic's name", "t")

	browser.eval(`document.getElementById("pause").click()`)
	bt.Eventually(t, "the typed name is cleared", func() bool {
		return browser.eval(`String([...document.querySelectorAll("input")].some((i) => i.value === "t"))`) == "false"
	})
}

func TestPageEditsConfigsInPlace(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	b.CreateTopic(t, "t", 1, map[string]string{"segment.ms": "60000"})
	c := bt.Dial(t, b.Addr)
	browser.show("http://"+b.AdminAddr+"/#/topic?name=t", 390, 900, "light")
	browser.activate("Configs")
	browser.sees(`segment.ms\s+1 minute.*this topic.*cleanup.policy.*more defaults`)

	browser.activate("Edit retention.ms")
	browser.fill("retention.ms", "<b>soon</b>")
	browser.activate("Save")
	browser.sees("<b>soon</b>.*INVALID_CONFIG")
	browser.wantFit("the form")

	// Somebody else's change moves the row while half of a value is typed.
	browser.fill("retention.ms", "3")
	wantPost(t, b, "/api/topic/configs", `{"name":"t","set":{"retention.ms":"5000"}}`, 200, "")
	browser.sees(`retention.ms.*this topic\s+segment.ms`)
	browser.press("d", "KeyD", 68, "d")
	browser.press("Enter", "Enter", 13, "\r")
	browser.sees(`3 days \(259200000\)\s+Edit\s+this topic`)
	bt.Want(t, "retention.ms", *c.TopicConfig(t, "t", "retention.ms").Value, "259200000")

	browser.activate("Edit retention.ms")
	browser.fill("retention.ms", "1")
	browser.activate("Cancel")
	browser.activate("Edit segment.ms")
	browser.activate("Reset to 7 days")
	browser.sees(`3 days.*segment.ms\s+7 days \(604800000\)\s+Edit\s+default`)

	browser.fill("Filter", "dirty")
	browser.sees(`Source\s+min.cleanable.dirty.ratio`)
	browser.wantNoFaults(400)
}

// decline presses a button, and answers no to the question that it must ask.
func (c *chromium) decline(t *testing.T, button, question string) {
	t.Helper()
	c.eval(`window.asked = "", window.confirm = (text) => { window.asked = text; return false; }`)
	c.activate(button)
	bt.Eventually(t, "the question "+question, func() bool { return strings.Contains(c.eval("window.asked"), question) })
	c.sees("Nothing was changed")
}

func TestPageAsksBeforeAConfigDropsRecords(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	configs := map[string]string{"retention.ms": "-1", "retention.bytes": "900", "delete.retention.ms": "60000", "cleanup.policy": "compact"}
	b.CreateTopic(t, "t", 1, configs)
	c := bt.Dial(t, b.Addr)
	browser.show("http://"+b.AdminAddr+"/#/topic?name=t&tab=configs", 1280, 900, "light")
	f := func(name, value, button, question string) {
		t.Helper()
		browser.activate("Edit " + name)
		browser.fill(name, value)
		browser.decline(t, button, question)
		browser.activate("Cancel")
		bt.Want(t, name, *c.TopicConfig(t, "t", name).Value, configs[name])
	}
	f("retention.ms", "30", "Save", "from no limit to 30 milliseconds")
	f("retention.ms", "-1", "Reset to 7 days", "from no limit to 7 days")
	f("retention.bytes", "0", "Save", "from 900 bytes to 0 bytes")
	f("delete.retention.ms", "5 s", "Save", "from 1 minute to 5 seconds")
	f("cleanup.policy", "compact, delete", "Save", `to "compact, delete"`)

	browser.eval("window.confirm = () => true")
	browser.activate("Edit cleanup.policy")
	browser.fill("cleanup.policy", " , ")
	browser.activate("Save")
	browser.sees("Give delete, compact or both")
	browser.activate("Reset to delete")
	browser.sees(`cleanup.policy\s+delete\s+Edit\s+default`)
	browser.wantNoFaults()
}

func TestPageShowsWhichPartitionIsWritten(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	topic, c := b.CreateTopic(t, "t", 2, nil), bt.Dial(t, b.Addr)
	browser.show("http://"+b.AdminAddr+"/#/topic?name=t", 1280, 900, "light")
	browser.sees("Created")
	bt.Eventually(t, "a rate in partition 1 alone", func() bool {
		c.MustProduce(topic, 1, bt.BatchOf("a"))
		return browser.eval(`[...document.querySelectorAll('[aria-label=Partitions] [data-label="Records in"]')]
			.map((cell) => Math.sign(parseFloat(cell.textContent)))`) == "0,1"
	})
}

func TestPageChangesQuotas(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	save := func(field, text, want string) {
		t.Helper()
		browser.fill(field, text)
		browser.activate("Save")
		browser.sees(want)
		browser.wantFit(want)
	}
	browser.show("http://"+b.AdminAddr+"/#/quotas", 390, 900, "light")
	browser.activate("New quota")
	save("Produce", "", "at least one limit")
	save("Produce", "fast", `"fast" is not a number above 0`)
	save("Produce", "0", `"0" is not a number above 0`)
	save("Produce", "10 MB/s", "must be for a user")
	save("Address", "127.0.0.1", "Only New connections applies")
	browser.fill("Address", "")
	browser.fill("User", "*")
	save("Client id", "<b>etl</b>", `\*\s+<b>etl</b>\s+10 MB/s`)

	browser.activate("New quota")
	browser.fill("Produce", "1 MB")
	browser.fill("Client id", "<b>etl</b>")
	browser.fill("User", "(default)")
	browser.decline(t, "Save", "The user is unknown")
	browser.fill("User", "*")
	browser.decline(t, "Save", "Produce is already limited to 10 MB/s")
	save("New connections", "5", "applies only to an address")

	browser.activate("Edit user *")
	browser.fill("Produce", "")
	wantPost(t, b, "/api/quotas", `{"entity":{"user":null,"client-id":"<b>etl</b>"},"set":{"request_percentage":25}}`, 200, "")
	browser.sees("25%")
	save("Fetch", "2000", "2 kB/s")
	wantGet(t, b, "/api/quotas", `200 {"total":1,.*"quotas":{"consumer_byte_rate":2000,"request_percentage":25}`)

	browser.eval("window.confirm = () => true")
	browser.activate("Remove user *")
	browser.sees("There are no quotas")
	browser.wantNoFaults(400)
}

func TestPageDeletesAGroup(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "t", 1, nil), 0, bt.BatchOf("a", "b", "c"))
	m := b.NewMember(t, "g")
	m.Generation = -1
	m.Commit(8, bt.Topic{Name: "t"}, 10, nil)
	browser.show("http://"+b.AdminAddr+"/#/group?id=g", 1280, 900, "light")
	browser.sees(`Committed\s+End\s+Lag\s+Verdict.*\s+t\s+0\s+–\s+10\s+3\s+0`) // The end is not the sum of the offset and the lag.

	browser.fill("Type the group's name", "h")
	browser.activate("Delete group")
	browser.sees("not the name of the group")
	browser.fill("Type the group's name", "g")
	browser.activate("Delete group")
	browser.sees("0 of 0")
	browser.wantNoFaults(404)
}

func TestReadOnlyPageOffersNoChanges(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	b.CreateTopic(t, "orders", 1, nil)
	throttleForLong(t, b, "greedy")
	for view, loaded := range map[string]string{"topics": "orders", "topic?name=orders&tab=configs": "retention.ms", "quotas": "greedy"} {
		browser.show("http://"+b.AdminAddr+"/#/"+view, 1280, 900, "light")
		browser.sees("This page is read-only.*" + loaded)
		bt.Want(t, view+" offers a change", browser.eval("/Edit|Remove|New (topic|quota)/.test(document.body.innerText)"), "false")
	}
}

func TestQuotaFormSaysHowItReadsALimit(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	refuses := func(field, text, reason string) {
		t.Helper()
		browser.fill(field, text)
		browser.activate("Save")
		browser.sees(reason)
	}
	browser.show("http://"+b.AdminAddr+"/#/quotas", 390, 900, "light")
	browser.activate("New quota")
	browser.fill("Client id", "*")
	browser.fill("Produce", "50")
	browser.sees("Produce is 50 bytes per second")
	browser.decline(t, "Save", "Produce would be only 50 bytes per second for all that have no quota of their own")

	refuses("Produce", "500.000", `"500.000" is ambiguous`)
	refuses("Produce", "1,500 kB", `"1,500 kB" is ambiguous`)
	refuses("Produce", "100 Mb/s", `"100 Mb/s" could mean bits`)
	refuses("Produce", "100 Mb /s", `"100 Mb /s" could mean bits`)
	refuses("Produce", "100mbit", `"100mbit" could mean bits`)
	browser.fill("Produce", "0.125 MB/s")
	browser.sees("Produce is 125 kB per second")
	refuses("Client id", "<b>app-*", `not a pattern such as "<b>app-\*"`)
	browser.wantFit("the form")
	wantGet(t, b, "/api/quotas", `200 {"total":0,`)

	browser.fill("Client id", "app")
	browser.activate("Save")
	browser.activate("Edit client id app")
	browser.fill("Produce", "125")
	browser.decline(t, "Save", "only 125 bytes per second. Save the quota of client id app?")
	wantGet(t, b, "/api/quotas", `200 {"total":1,.*"producer_byte_rate":125000}`)
	browser.wantNoFaults()
}

func TestTopicFormsSayHowTheyReadANumber(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	c := bt.Dial(t, b.Addr)
	browser.show("http://"+b.AdminAddr+"/#/topics", 390, 900, "light")
	browser.activate("New topic")
	browser.fill("Name", "t")
	browser.fill("Configs", "retention.ms=7\nsegment.bytes=16 MiB")
	browser.sees("retention.ms is 7 milliseconds. segment.bytes is 16 MiB.")
	browser.decline(t, "Create topic", "retention.ms is 7 milliseconds. Records beyond that are deleted.")

	browser.fill("Configs", "retention.ms=+7")
	browser.decline(t, "Create topic", "7 milliseconds. Records beyond that are deleted.")

	browser.fill("Configs", "retention.bytes=1.500 GB")
	browser.activate("Create topic")
	browser.sees(`retention.bytes: "1.500 GB" is ambiguous`)
	browser.fill("Configs", "retention.ms=7 min")
	browser.fill("Partitions", "1.000")
	browser.activate("Create topic")
	browser.sees(`"1.000" is ambiguous`)
	bt.Want(t, "the topic exists", c.TopicExists("t"), false)

	browser.fill("Partitions", "1")
	browser.activate("Create topic") // A value with a unit needs no question, to which the answer would still be no.
	browser.activate("Configs")
	browser.activate("Edit retention.ms")
	browser.fill("retention.ms", "1.000 h")
	browser.activate("Save")
	browser.await("the refusal", `document.querySelector("td [role=alert]").textContent.includes("is ambiguous")`)
	bt.Want(t, "retention.ms", *c.TopicConfig(t, "t", "retention.ms").Value, "420000")
	browser.wantNoFaults()
}

func TestPageResetsOnlyFromTheOffsetsThatItShows(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic, c := b.CreateTopic(t, "t", 3, nil), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf(strings.Split("0123456789", "")...))
	b.CreateTopic(t, "a", 40, nil)
	var many []string
	for p := range 40 {
		many = append(many, fmt.Sprintf(`"%d":0`, p))
	}
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"a","offsets":{`+strings.Join(many, ",")+`}}`, 200, "")
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":1,"1":0,"2":0}}`, 200, "")
	awaitText(t, b, "/api/groups", `"g"`)
	preview := func(want string) {
		t.Helper()
		browser.activate("Preview")
		browser.sees("Nothing has changed yet.*" + want)
	}

	browser.show("http://"+b.AdminAddr+"/#/group?id=g", 1280, 600, "light")
	browser.sees("Lag by topic.*Preview")
	bt.Want(t, "the form's topic", browser.eval("document.getElementById('reset-topic').value"), "")
	browser.fill("Reset offsets in topic", "t")
	bt.Want(t, "the form is complete without partitions", browser.eval("reset.checkValidity()"), "false")
	browser.fill("Partitions", "0,2")
	browser.eval("document.getElementById('reset-to').value = 'shift', reset.dispatchEvent(new Event('input'))")
	browser.fill("Value", "1")
	browser.eval("reset.scrollIntoView({block: 'end'})")
	preview(`\n0\s+1\s+2\s+\+1\s+8\s+–\n2\s`)
	browser.await("the preview to be on the screen",
		"document.querySelector('[aria-label=Preview]').getBoundingClientRect().bottom <= innerHeight + 1")

	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":9}}`, 200, "")
	browser.activate("Reset offsets")
	browser.sees("has changed from 1 to 9, so nothing was reset")
	bt.Want(t, "the offset", c.Committed("g", topic).Offset, 9)
	preview(`\n0\s+9\s+10`)
	browser.activate("Reset offsets")
	browser.sees("The offsets are reset")
	bt.Want(t, "the offset", c.Committed("g", topic).Offset, 10)

	browser.eval("pause.click()")
	browser.sees("This data is old.*the page is paused")
	preview("")
	wantPost(t, b, "/api/group/delete", `{"id":"g"}`, 200, "")
	browser.activate("Reset offsets")
	browser.sees(`Group "g" does not exist any more`)
	bt.Want(t, "the offset of the deleted group", c.Committed("g", topic).Offset, -1)
	browser.wantNoFaults(409)
}
