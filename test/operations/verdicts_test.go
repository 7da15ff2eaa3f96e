package operations

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin"
	"millrace/kafka/group/progress"
	"millrace/kafka/groupapi"
	"millrace/perf/diagnosis"
	"millrace/perf/forecast"
	bt "millrace/test/brokertest"
)

// takeTopic makes a new member the only one of a group, with partition 0 of a topic.
func takeTopic(t *testing.T, b *bt.Broker, group string, topic bt.Topic) *bt.Member {
	m := b.NewMember(t, group, topic.Name)
	m.Session = 600_000
	m.Enter()()
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic.Name, Partitions: []int32{0}}}}
	bt.Want(t, "sync", m.Sync(map[string]string{m.ID: string(assignment.AppendTo(nil))}).ErrorCode, bt.ErrNone)
	return m
}

// skipRecords leaves the group "all-right" current, and makes the group "billing" skip 7 of 10 records.
func skipRecords(t *testing.T, coordinator, leader *bt.Broker, topic bt.Topic) {
	c := bt.Dial(t, leader.Addr)
	c.MustProduce(topic, 0, bt.Numbered(0, 10))
	bt.Want(t, "commit", takeTopic(t, coordinator, "all-right", topic).Commit(8, topic, 10, nil), bt.ErrNone)
	bt.Want(t, "commit", takeTopic(t, coordinator, "billing", topic).Commit(8, topic, 1, nil), bt.ErrNone)
	awaitText(t, coordinator, "/api/group?id=billing", `"behind_seconds":\d`)
	c.Request(bt.DeleteRecordsRequest(topic, 0, 8), 2)
	bt.Want(t, "fetch", c.Fetch(topic, 0, 1).ErrorCode, bt.ErrOffsetOutOfRange)
}

func TestEveryNodeGivesTheSameVerdict(t *testing.T) {
	c := bt.StartCluster(t, 3, "group.initial.rebalance.delay.ms=0")
	coordinator := c.Controller(t, c.Nodes[0])
	leader := c.Others(coordinator)[0]
	skipRecords(t, coordinator.Broker, leader.Broker, c.NewTopic(t, nil, []int32{leader.ID}))

	for _, n := range c.Nodes {
		awaitText(t, n.Broker, "/api/groups?sort=verdict",
			`"billing".*"verdict":"skipped","trouble":true.*"skipped_records":7,.*"verdict":"current"`)
		awaitText(t, n.Broker, "/api/diagnosis?seconds=1", `"cause":"skipped_records".*7 records were deleted unread`)
	}
	awaitText(t, coordinator.Broker, "/metrics", `\nmillrace_group_skipped_records{group="billing",[^}]*} 7\n`)

	binary, _ := bt.Binary() // cannot fail: the binary has just run
	prints := func(pattern string, args ...string) {
		t.Helper()
		if out, err := exec.Command(binary, args...).CombinedOutput(); err != nil || !regexp.MustCompile("(?s)"+pattern).Match(out) {
			t.Errorf("%q: %v, want %s in:\n%s", args, err, pattern, out)
		}
	}
	prints(`billing .* SKIPPED +9 .*all-right .* current +0 +0s`, "group", "list", "--broker", leader.Addr)
	prints(`"all-right".*"billing"`, "group", "list", "--json", "--broker", leader.Addr)
	prints(`current.*SKIPPED.*7 records were deleted unread.*DeleteRecords request`,
		"consumer-groups", "--describe", "--all-groups", "--bootstrap-server", leader.Addr)
	prints(`billing .* SKIPPED.*all-right`, "top", "--admin", leader.AdminAddr)
	prints(``, "cluster", "status", "--check", "--broker", leader.Addr)

	leader.Kill(t)
	awaitText(t, coordinator.Broker, "/api/group?id=all-right", `"verdict":"unknown","cause":"no_answer"`)
}

// awaitOutput runs a command of the broker's binary until its output matches a pattern.
func awaitOutput(t *testing.T, b *bt.Broker, pattern string, args ...string) {
	t.Helper()
	binary, _ := bt.Binary() // cannot fail: the binary has just run
	var out []byte
	defer func() {
		if t.Failed() {
			t.Logf("%q prints:\n%s", args, out)
		}
	}()
	bt.Eventually(t, "the output matches "+pattern, func() bool {
		out, _ = exec.Command(binary, append(args, "--broker", b.Addr)...).CombinedOutput()
		return regexp.MustCompile("(?s)" + pattern).Match(out)
	})
}

func TestVerdictsThatNeedNoWait(t *testing.T) {
	b := startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0", "log.retention.check.interval.ms": "100"})
	filled := func(t *testing.T, name string) bt.Topic {
		topic := b.CreateTopic(t, name, 1, nil)
		bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
		return topic
	}

	t.Run("a partition is added", func(t *testing.T) {
		topic := filled(t, "grown")
		bt.Want(t, "commit", takeTopic(t, b, "grown", topic).Commit(8, topic, 10, nil), bt.ErrNone)
		awaitOutput(t, b, "current", "group", "describe", "grown")
		awaitOutput(t, b, "", "topic", "alter", "grown", "--partitions", "2")
		awaitOutput(t, b, `grown +1 +- +0 .*no member.*no member for grown:1`, "group", "describe", "grown")
		awaitText(t, b, "/api/group?id=grown", `"uncommitted_list":\[{"topic":"grown","partition":1,[^}]*"cause":"unassigned"`)
	})

	t.Run("a topic is created anew", func(t *testing.T) {
		m := takeTopic(t, b, "anew", filled(t, "anew"))
		awaitOutput(t, b, "no offset", "group", "describe", "anew")
		awaitOutput(t, b, "deleted", "topic", "delete", "anew")
		bt.Want(t, "commit", m.Commit(8, filled(t, "anew"), 5000, nil), bt.ErrNone)
		awaitOutput(t, b, `STUCK.*offset 5000 in anew:0, where the log ends at 10.*reset-offsets anew --topic anew:0 --to-earliest`,
			"group", "describe", "anew")
	})

	t.Run("the consumers have stopped", func(t *testing.T) {
		topic := filled(t, "stopped")
		for _, group := range []string{"stopped", "exempt"} {
			m := takeTopic(t, b, group, topic)
			bt.Want(t, "commit", m.Commit(8, topic, 3, nil), bt.ErrNone)
			m.Leave()
		}
		awaitOutput(t, b, "", "config", "set", "group", "exempt", "millrace.skipping.allowed=true")
		awaitOutput(t, b, "", "topic", "alter", "stopped", "--config", "retention.ms=1")
		awaitOutput(t, b, `SKIPPED +- .*7 records were deleted unread.*Start its consumers`, "group", "describe", "stopped")
		awaitOutput(t, b, `no member +- .*7 records were deleted unread`, "group", "describe", "exempt")
		awaitText(t, b, "/metrics", `\nmillrace_group_skipped_records{group="stopped",[^}]*} 7\n`)
	})
}

// The alert on the budget says that refusals are near, and the history causes none.
func TestHistoryLeavesTheUsedBudgetAlone(t *testing.T) {
	b := startWithPage(t, nil)
	topic := b.CreateTopic(t, "orders", 1, nil)
	committer := &bt.Member{Group: "g", Generation: -1}
	bt.Dial(t, b.Addr).Request(committer.CommitRequest(topic, 0, nil), 8)
	const used = `millrace_budget_bytes{budget="groups"}`
	before := b.Metric(t, used)

	awaitText(t, b, "/api/group?id=g", `"behind_seconds":\d`)
	bt.Want(t, "the bytes used", b.Metric(t, used), before)
}

func TestPageShowsVerdicts(t *testing.T) {
	browser := startChromium(t)
	b := startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	skipRecords(t, b, b, b.CreateTopic(t, "orders", 1, nil))

	const verdicts = `[...document.querySelectorAll('td[data-label="Verdict"] span')].map((e) => e.innerText + ":" + e.className).join()`
	for _, width := range []int{1280, 390} {
		browser.show("http://"+b.AdminAddr+"/#/", width, 900, "light")
		browser.await("the overview's worst first", verdicts+` === "skipped:alarm,current:"`)
		browser.wantFit("the overview")
		browser.show("http://"+b.AdminAddr+"/#/groups", width, 900, "light")
		browser.await("the worst first", verdicts+` === "skipped:alarm,current:"`)
		browser.wantFit("the list")
		browser.activate("billing")
		browser.sees(`This group has skipped records in orders:0\. 7 records were deleted unread.*DeleteRecords request`)
		browser.await("the group and its partition", verdicts+` === "skipped:alarm,skipped:alarm"`)
		browser.wantFit("the group")
	}
	browser.wantNoFaults()
}

func TestAlertsOfGroups(t *testing.T) {
	promtool(t, "", "test", "rules", "testdata/group-alerts.yml")
}

func TestPageSaysWhoWouldLoseRecords(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic := b.CreateTopic(t, "t", 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
	wantPost(t, b, "/api/group/reset", `{"id":"billing","topic":"t","offsets":{"0":3}}`, 200, "")
	wantGet(t, b, "/api/topic/deletion?name=t&before=5&partition=0", `200 .*"records":5,.*"groups":\[{"group":"billing","unread":2}\]`)
	for _, query := range []string{"", "&before=11", "&before=1&partition=1", "&config=retention.ms&value=soon"} {
		wantGet(t, b, "/api/topic/deletion?name=t"+query, "400")
	}

	const loss = "Group billing has not read 7 of them"
	browser.show("http://"+b.AdminAddr+"/#/topic?name=t&tab=configs", 1280, 900, "light")
	browser.activate("Edit retention.bytes")
	browser.fill("retention.bytes", "0")
	browser.decline(t, "Save", loss)

	browser.show("http://"+b.AdminAddr+"/#/topic?name=t", 1280, 900, "light")
	browser.eval(`window.asked = "", window.confirm = (text) => { window.asked = text; return false; }`)
	browser.activate("Delete records")
	browser.await("the question", `window.asked.includes("deletes 10 records") && window.asked.includes("`+loss+`")`)
	browser.sees("Nothing was deleted")

	// A record that arrives while the question is open stays.
	browser.eval(`window.confirm = () => true, window.realFetch = window.fetch, window.fetch = async (url, options) => {
		if (String(url).includes("records/delete")) await new Promise((resolve) => { window.proceed = resolve; });
		return window.realFetch.call(window, url, options);
	}`)
	browser.activate("Delete records")
	browser.await("the deletion", `!!window.proceed`)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("late"))
	browser.eval(`window.proceed()`)
	bt.Eventually(t, "the records that were shown are deleted", func() bool { return c.LogStart(topic, 0) == 10 })
	browser.wantNoFaults()
}

func TestRefusedCommitsAreTrouble(t *testing.T) {
	b := startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	topic := b.CreateTopic(t, "orders", 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
	member := takeTopic(t, b, "billing", topic)
	bt.Want(t, "commit", member.Commit(8, topic, 10, nil), bt.ErrNone)
	awaitOutput(t, b, "current", "group", "describe", "billing")

	outsider := b.NewMember(t, "billing")
	outsider.Generation = -1
	bt.Eventually(t, "the group is stuck", func() bool {
		for _, client := range []string{"flink", "adminclient-1"} {
			outsider.ClientID = &client
			bt.Want(t, "commit", outsider.Commit(8, topic, 5, nil), bt.ErrUnknownMember)
		}
		_, metrics := b.AskAdmin(t, "GET", "/metrics")
		return strings.Contains(metrics, `millrace_group_verdict{group="billing",verdict="stuck"}`)
	})
	awaitOutput(t, b, `billing .*STUCK`, "group", "list")
	awaitOutput(t, b, `refuses the commits of client "flink" at 127[\d.]+, \d+ so far.*group.id`, "group", "describe", "billing")
	awaitText(t, b, "/metrics", `\nmillrace_group_trouble{group="billing",partition="",topic="",verdict="stuck"} 1\n`)

	bt.Want(t, "leave", member.Leave(), bt.ErrNone)
	awaitOutput(t, b, `billing .*no member`, "group", "list")
}

func TestResetsMakeNoConsumer(t *testing.T) {
	b := startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0", "millrace.admin.write": "true"})
	topic := b.CreateTopic(t, "orders", 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 100))
	groups := []string{"by-command", "by-page"}
	for _, group := range groups {
		m := takeTopic(t, b, group, topic)
		bt.Want(t, "commit", m.Commit(8, topic, 1, nil), bt.ErrNone)
		bt.Want(t, "leave", m.Leave(), bt.ErrNone)
		awaitOutput(t, b, "no member", "group", "describe", group)
	}

	for offset := 10; offset <= 50; offset += 10 {
		awaitOutput(t, b, "orders", "group", "reset-offsets", "by-command", "--topic", "orders", "--to-offset", fmt.Sprint(offset), "--execute")
		wantPost(t, b, "/api/group/reset", fmt.Sprintf(`{"id":"by-page","topic":"orders","offsets":{"0":%d}}`, offset), 200, "")
		for _, group := range groups {
			var r progress.Report
			bt.Eventually(t, "the reset is judged", func() bool {
				r = reportOf(t, b, group)
				return len(r.Partitions) == 1 && r.Partitions[0].Offset == int64(offset)
			})
			bt.Want(t, "the verdict of "+group, r.Verdict, progress.NoMember)
		}
	}
}

func reportOf(t *testing.T, b *bt.Broker, group string) progress.Report {
	c := bt.Dial(t, b.Addr)
	defer c.NetConn.Close()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	groupapi.AskProgress(&g, true /* detailed */)
	resp := c.Request(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{g}}, 8).(*kmsg.OffsetFetchResponse)
	r, _ := groupapi.Progress(&resp.Groups[0])
	return r
}

// Other tests may saturate the host, so findings about its CPU and disk are allowed.
func TestDiagnosisOfAnIdleHostBlamesNoForgottenGroupAndNoFinishedLoad(t *testing.T) {
	bt.Long(t)
	b := startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	topic := b.CreateTopic(t, "loaded", 1, map[string]string{"retention.ms": "-1"})
	m := takeTopic(t, b, "forgotten", topic)
	bt.Want(t, "commit", m.Commit(8, topic, 0, nil), bt.ErrNone)
	bt.Want(t, "leave", m.Leave(), bt.ErrNone)
	loaded := &feed{Topic: topic, broker: b}
	bt.Eventually(t, "the topic has a history", func() bool { return loaded.space(t).HistorySeconds > 0 })

	c := bt.Dial(t, b.Addr)
	for range 80 {
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 500_000)))
	}
	c.Request(bt.DeleteRecordsRequest(topic, 0, 8), 2)
	bt.Eventually(t, "the load has a past", func() bool { return loaded.space(t).HistorySeconds >= 25 })
	bt.Eventually(t, "the load counts as finished", func() bool { return loaded.space(t).Intake == 0 })
	bt.Want(t, "the topic's trend", loaded.space(t).Trend, forecast.Unknown)

	var answer admin.Diagnosis
	b.AdminJSON(t, "diagnosis", &answer, "seconds", "1")
	t.Log(answer.Summary)
	for _, f := range answer.Findings {
		if f.Cause == diagnosis.FillingDisk || (f.Cause == diagnosis.SkippedRecords && f.Bottleneck) {
			t.Errorf("a finding is %+v", f)
		}
	}
	if !regexp.MustCompile(`^No records were written or read.* Group "forgotten" has no member`).MatchString(answer.Summary) {
		t.Errorf("the summary is %q", answer.Summary)
	}
}
