package operations

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
	prints(`current.*SKIPPED.*7 records were deleted unread`, "consumer-groups", "--describe", "--all-groups", "--bootstrap-server", leader.Addr)
	prints(`billing .* SKIPPED.*all-right`, "top", "--admin", leader.AdminAddr)
	prints(``, "cluster", "status", "--check", "--broker", leader.Addr)

	leader.Kill(t)
	awaitText(t, coordinator.Broker, "/api/group?id=all-right", `"verdict":"unknown","cause":"no_answer"`)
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
		browser.sees(`This group has skipped records in orders:0\. 7 records were deleted unread.*raise the topic's retention`)
		browser.await("the group and its partition", verdicts+` === "skipped:alarm,skipped:alarm"`)
		browser.wantFit("the group")
	}
	browser.wantNoFaults()
}

func TestAlertsOfGroups(t *testing.T) {
	promtool(t, "", "test", "rules", "testdata/group-alerts.yml")
}
