package operations

import (
	"fmt"
	"testing"

	bt "millrace/test/brokertest"
)

// heldQueue returns a broker whose share group q begins at offset 1 of three records in jobs, which its one member holds.
func heldQueue(t *testing.T) (*bt.Broker, *bt.ShareMember) {
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true",
		"group.share.session.timeout.ms": "3600000", "group.share.max.session.timeout.ms": "3600000",
		"group.share.record.lock.duration.ms": "3600000", "group.share.max.record.lock.duration.ms": "3600000"})
	topic := b.CreateTopic(t, "jobs", 1, nil)
	m := b.NewShareMember(t, "q", topic.Name)
	m.MustProduce(topic, 0, bt.BatchOf("done", "oldest", "next"))
	bt.Want(t, "alter", m.AlterShareOffset("q", topic.Name, 0, 1), bt.ErrNone)
	m.Join()
	c := b.NewShareConsumer(t, m.Group, topic)
	c.ID = m.ID
	bt.Want(t, "held", c.Take(), "1-2#1")
	return b, m
}

func TestAdminShowsAndResetsQueues(t *testing.T) {
	b, m := heldQueue(t)
	awaitText(t, b, "/api/group?id=q",
		fmt.Sprintf(`"type":"share","state":"Stable","members":1,"offsets":1,"lag":2,.*"queue_list":\[{"topic":"jobs","partition":0,`+
			`"start_offset":1,"lag":2,"locked":2,"awaiting_retry":0,"dead_letters_waiting":0,`+
			`"holder":%q,"deliveries":1,"problem":""[^\]]*}\]`, m.ID))
	awaitText(t, b, "/api/topic/groups?name=jobs", `"rows":\[{"id":"q","state":"Stable","members":1,"offsets":1,"lag":2}\]`)
	for _, series := range []string{`group_lag{group="q",partition="0",topic="jobs"} 2`,
		`share_start_offset{group="q",partition="0",topic="jobs"} 1`,
		`groups{state="Stable",type="share"} 1`} {
		awaitText(t, b, "/metrics", "\nmillrace_"+series+"\n")
	}
	const reset = `{"id":"q","topic":"jobs","offsets":{"0":0}}`
	wantPost(t, b, "/api/group/reset", reset, 409, "has members")
	m.Leave()
	wantGet(t, b, "/api/group/reset?id=q&topic=jobs&to=shift&value=-1", `200 {"rows":\[{"partition":0,"current":1,"offset":0,"lag":3}`)
	wantPost(t, b, "/api/group/reset", reset, 200, "")
	awaitText(t, b, "/api/group?id=q", `"start_offset":0,"lag":3,"locked":0`)
	wantPost(t, b, "/api/group/delete", `{"id":"q"}`, 200, "")
}

// A node examines at most 20,000 share-partitions for one answer.
func TestPreviewsOfAQueueWithMorePartitionsThanAreExamined(t *testing.T) {
	bt.Long(t)
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true"})
	c, last := bt.Dial(t, b.Addr), map[string]int32{"wide": 19_999, "narrow": 0}
	add := func(name string) { // A start offset in one partition gives the group all of the topic's.
		c.MustProduce(b.CreateTopic(t, name, last[name]+1, nil), last[name], bt.Numbered(0, 3))
		bt.Want(t, "alter", c.AlterShareOffset("q", name, last[name], 2), bt.ErrNone)
	}

	const deletion = "/api/topic/deletion?name=wide&partition=0&before=-1"
	add("wide")
	awaitText(t, b, deletion, `"complete":true`)
	add("narrow")
	awaitText(t, b, deletion, `"complete":false`)

	// One of the two last partitions lies beyond the limit. A reset finds both start offsets, and notices when they change.
	for name, p := range last {
		preview := fmt.Sprintf("/api/group/reset?id=q&topic=%s&partitions=%d&to=shift&value=-1", name, p)
		awaitText(t, b, preview, `"current":2,"offset":1,.*"skipped":\[\]`)
		reset := fmt.Sprintf(`{"id":"q","topic":%q,"offsets":{"%d":1},"current":{"%[2]d":2}}`, name, p)
		wantPost(t, b, "/api/group/reset", reset, 200, "")
		wantPost(t, b, "/api/group/reset", reset, 409, "has changed from 2 to")
	}
}

func TestQueueThatNobodyFetchesHasLag(t *testing.T) {
	b := startWithPage(t, nil)
	topic := b.CreateTopic(t, "jobs", 1, nil)
	group, m := b.NewQueue(t, topic)
	m.MustProduce(topic, 0, bt.Numbered(0, 3))
	awaitMetrics(t, b, `group_lag{group="`+group+`",partition="0",topic="jobs"} 3`)
	awaitText(t, b, "/api/group?id="+group, `"start_offset":0,"lag":3,`)
}

func TestPageLeadsToTheOldestUnfinishedRecord(t *testing.T) {
	browser := startChromium(t)
	b, m := heldQueue(t)
	browser.show("http://"+b.AdminAddr+"/#/group?id=q", 1280, 1000, "light")
	const link = `document.querySelector('td[data-label="Oldest unfinished"] a')`
	browser.await("the holder", fmt.Sprintf("%s?.innerText === 'delivery 1, held by %s'", link, m.ID))
	bt.Want(t, "committed offsets are shown", browser.eval("document.body.innerText.includes('Committed offsets')"), "false")
	browser.eval(link + ".click() || true")
	browser.await("the record", "location.hash.includes('offset=1') && document.getElementById('main').innerText.includes('next')")
	bt.Want(t, "errors of the page", fmt.Sprint(browser.reported()), "[]")
}

func TestAlertsOfQueues(t *testing.T) {
	promtool(t, "", "test", "rules", "testdata/queue-alerts.yml")
}

func TestPageShowsTasksOfStreamsGroups(t *testing.T) {
	browser := startChromium(t)
	b := startWithPage(t, bt.StreamsSettings())
	thread := bt.Dial(t, b.Addr).NewThread("count", "words")
	thread.Beat()
	browser.show("http://"+b.AdminAddr+"/#/group?id=count", 1280, 1000, "light")
	const status = "document.getElementById('group-status')"
	browser.await("the status",
		status+"?.hidden === false && "+status+".innerText === 'MISSING_SOURCE_TOPICS: Source topics words are missing.'")
	b.CreateTopic(t, "words", 2, nil)
	bt.SettleThreads("2 active, 0 standby", thread)
	browser.await("no status", status+".hidden")
	browser.await("the tasks", `document.querySelector('td[data-label="Active"]')?.innerText === '0_0, 0_1'`)
}
