package operations

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"millrace/perf/diagnosis"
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
	f("", "Node 3 is down", "read-only", "If node 1 or 2 fails, the cluster would lose its quorum")
	browser.focus("a", "Details")
	browser.eval("window.looks = performance.getEntriesByType('resource').length")
	browser.await("some refreshes", "performance.getEntriesByType('resource').length > window.looks + 20")
	bt.Want(t, "the focus", browser.eval("document.activeElement.textContent"), "Details")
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
	bt.Want(t, "backticks", browser.eval("findings.innerText.includes('`')"), "false")
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}

func TestPageSaysThatItsDataIsOld(t *testing.T) {
	browser, c := startChromium(t), bt.StartCluster(t, 3)
	c.NewTopic(t, nil, []int32{1, 2, 3}, []int32{2, 3, 1})
	browser.show("http://"+c.Node(1).AdminAddr+"/", 1280, 900, "light")
	browser.sees("All nodes are healthy.*Any one node can fail")
	c.NewTopic(t, nil, []int32{2})
	c.NewTopic(t, map[string]string{"min.insync.replicas": "2"}, []int32{2, 3})
	browser.sees("If node 2 fails, 1 partition would go offline, and 1 partition would refuse acks=all.*If node 3 fails, 1 partition would refuse")

	c.Node(1).Pause(t)
	browser.sees("This data is old.*Try node [23]")
	bt.Want(t, "the cluster looks healthy", browser.eval("main.innerText.includes('are healthy')"), "false")
	c.Node(1).Resume(t)
	browser.await("the notice to go", "old.textContent === ''")

	// This view asks only once.
	browser.eval("location.hash = '#/diagnosis?seconds=2'")
	browser.sees("Watched for")
	c.Node(1).Kill(t)
	browser.sees("This data is old.*Try node [23]")
	link := browser.eval("old.querySelector('a').href")
	if !slices.ContainsFunc(c.Nodes[1:], func(n *bt.Node) bool { return link == "http://"+n.AdminAddr+"/#/diagnosis?seconds=2" }) {
		t.Errorf("the link is %s", link)
	}
}

func TestPageOffersNoNodeThatItKnowsToBeDown(t *testing.T) {
	browser, c := startChromium(t), bt.StartCluster(t, 3)
	browser.show("http://"+c.Node(2).AdminAddr+"/", 1280, 900, "light")
	browser.sees("All nodes are healthy")
	browser.await("the other pages", "performance.getEntriesByType('resource').some((e) => e.name.endsWith('/api/pages'))")
	c.Node(3).Kill(t)
	browser.sees("Node 3 is down")

	c.Node(2).Pause(t)
	browser.sees("This data is old")
	bt.Want(t, "the offer", browser.eval("old.innerText.split('since.')[1]"), " Try node 1.")
	c.Node(2).Resume(t)
	browser.await("the notice to go", "old.textContent === ''")

	// Without a quorum, nobody fences node 1.
	c.Node(1).Kill(t)
	browser.sees(`lost contact with the cluster\. The others may be down; if not, they know more: node 1\.`)
}

func TestPageAveragesTheRateOfAThrottledClient(t *testing.T) {
	browser := startChromium(t)
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true", "quota.window.num": "6"})
	topic, c := b.CreateTopic(t, "t", 1, nil), bt.Dial(t, b.Addr)
	wantPost(t, b, "/api/quotas", `{"entity":{"client-id":null},"set":{"producer_byte_rate":100000}}`, 200, "")
	browser.show("http://"+b.AdminAddr+"/#/traffic", 1280, 900, "light")

	// The page notes every rate that it shows, since the broker keeps this goroutine waiting.
	browser.sees("Nobody has written")
	browser.eval(`window.shown = [], setInterval(() => shown.push(document.querySelector('[data-label=Produced]')?.innerText), 500)`)
	for start := time.Now(); time.Since(start) < 30*time.Second; {
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 50_000)))
	}
	shown := slices.Compact(strings.Split(strings.TrimLeft(browser.eval("shown"), ",–"), ","))
	t.Log(shown)
	if len(shown) < 3 || shown[0] != "measuring" {
		t.Fatalf("the page has shown %q", shown)
	}
	for _, text := range shown[1:] {
		if kB, _ := strconv.ParseFloat(strings.TrimSuffix(text, " kB/s"), 64); kB < 60 || kB > 170 {
			t.Errorf("the page has shown %s for a quota of 100 kB/s", text)
		}
	}
	browser.wantNoFaults()
}

func TestPageMarksThrottledClients(t *testing.T) {
	browser, b := startChromium(t), writableBroker(t)
	topic := b.CreateTopic(t, "t", 1, nil)
	wantPost(t, b, "/api/quotas", `{"entity":{"client-id":null},"set":{"producer_byte_rate":10}}`, 200, "")
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 100_000)))
	for _, view := range []string{"clients", "traffic"} {
		browser.show("http://"+b.AdminAddr+"/#/"+view, 1280, 900, "light")
		browser.await(view, "document.title.toLowerCase().startsWith('"+view+"') && document.querySelector('.alarm')?.textContent === 'throttled'")
		browser.wantFit(view)
	}
	browser.wantNoFaults()
}

// test/bottlenecks saturates these resources, which takes root. This checks what the rules get to see of them.
func TestDiagnosisMeasuresEachNodesCPUDiskAndLinks(t *testing.T) {
	bt.Long(t)
	c := bt.StartCluster(t, 3)
	topic := c.NewTopic(t, map[string]string{"flush.messages": "1"}, []int32{2, 1, 3})
	leader := bt.Dial(t, c.Node(2).Addr)
	bt.Eventually(t, "the leader to serve", func() bool { return leader.ListOffset(topic, 0, -1).ErrorCode == bt.ErrNone })

	var report struct{ Sample diagnosis.Sample }
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		c.Node(1).AdminJSON(t, "diagnosis", &report, "seconds", "3")
	}()
	for watching := true; watching; {
		select {
		case <-watched:
			watching = false
		default:
			leader.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 10_000)))
		}
	}

	bt.Want(t, "nodes", len(report.Sample.Nodes), 3)
	for _, n := range report.Sample.Nodes {
		if cpu := n.CPU; cpu.ProcessSeconds <= 0 || cpu.ProcessSeconds > 1.5*n.Seconds*float64(len(cpu.Allowed)) {
			t.Errorf("the CPU of node %d in %.1f s: %+v", n.ID, n.Seconds, cpu)
		}
		if len(n.Disks) != 1 || n.Disks[0].AppendedBytes < 10_000 || n.Disks[0].Syncs == 0 || n.Disks[0].SyncSeconds <= 0 {
			t.Errorf("the disks of node %d: %+v", n.ID, n.Disks)
		}
		confirms := func(f diagnosis.Follower) bool { return f.Confirmations > 0 && f.ConfirmSeconds > 0 }
		if n.ID == 2 && (len(n.Followers) != 2 || !confirms(n.Followers[0]) || !confirms(n.Followers[1])) {
			t.Errorf("the leader's links: %+v", n.Followers)
		}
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
