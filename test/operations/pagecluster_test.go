package operations

import (
	"fmt"
	"regexp"
	"testing"

	bt "millrace/test/brokertest"
)

func TestPageShowsALostNode(t *testing.T) {
	browser := startChromium(t)
	c := bt.StartCluster(t, 3, "min.insync.replicas=2", "broker.rack=<b>rack</b>")
	topic, lost := c.NewTopic(t, nil, []int32{2, 1, 3}), c.NewTopic(t, nil, []int32{3})
	c.Node(3).Kill(t)
	c.Node(2).AwaitPartition(t, topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 2 })
	bt.Dial(t, c.Node(2).Addr).MustProduce(topic, 0, bt.BatchOf("a"))
	f := func(view string, texts ...string) {
		t.Helper()
		browser.show("http://"+c.Node(1).AdminAddr+"/#/"+view, 1280, 640, "light")
		for _, text := range texts {
			browser.await(text, "document.body?.innerText.includes('"+text+"')")
		}
	}
	f("", "Node 3 is down", "read-only")
	wantGet(t, c.Node(1).Broker, "/api/cluster", `200 .*"state":"fenced"[^}]*"down":true`)
	f("cluster", "Offline partitions: 1", "<b>rack</b>", "0 of 2")
	f("topics?sort=condition", "1 offline", "1 at min ISR")
	wantGet(t, c.Node(1).Broker, "/api/topics?sort=condition", `200 .*"rows":\[{"name":"`+lost.Name+
		`"[^}]*"condition":"offline","partitions_in_condition":1},{"name":"`+topic.Name+`"[^}]*"condition":"at min ISR"`)
	f("topic?name="+lost.Name, "offline", "≥ 0")
	f("topic?name="+topic.Name, "at min ISR", "node 3: 1", "millrace.admin.write=true")
	f("records?topic="+topic.Name, "Records", "millrace.admin.write=true")
	f("settings?node=2", c.Node(2).DataDir, "<b>rack</b>")
	wantGet(t, c.Node(1).Broker, "/api/broker/configs?name=3", "503 .*broker 3")
	f("diagnosis?seconds=2", "is down: see millrace cluster status.")
	bt.Want(t, "code", browser.eval("[...findings.querySelectorAll('code')].some((e) => e.innerText === 'millrace cluster status')"), "true")
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}

func TestGroupThatKeepsUpIsNotPastTheEnd(t *testing.T) {
	bt.Long(t)
	c := bt.StartCluster(t, 3)
	topic, leader := c.NewTopic(t, nil, []int32{2}), bt.Dial(t, c.Node(2).Addr)
	m := c.Controller(t, c.Node(1)).NewMember(t, "g")
	m.Generation = -1

	// A cached end is right only just after it was fetched, so it cannot match several times in a row.
	var end, matches int64
	bt.Eventually(t, "the leader's end offset on another node", func() bool {
		leader.MustProduce(topic, 0, bt.BatchOf("a"))
		end++
		m.Commit(8, topic, end, nil)
		matches++
		_, body := c.Node(1).AskAdmin(t, "GET", "/api/group?id=g")
		if !regexp.MustCompile(fmt.Sprintf(`"end_offset":%d[,}]`, end)).MatchString(body) { // A verdict follows once there is one.
			matches = 0
		}
		return matches == 5
	})
}
