package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func awaitText(t *testing.T, b *bt.Broker, path, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	var body string
	defer func() {
		if !wanted.MatchString(body) {
			t.Logf("the last answer: %.2000s", body)
		}
	}()
	bt.Eventually(t, path+" has "+pattern, func() bool {
		_, body = b.AskAdmin(t, "GET", path)
		return wanted.MatchString(body)
	})
}

func awaitMetrics(t *testing.T, b *bt.Broker, lines ...string) {
	t.Helper()
	for _, line := range lines {
		awaitText(t, b, "/metrics", "\nmillrace_"+line+"\n")
	}
}

// withTransactions writes a committed, an aborted, an open and a plain record, at the offsets 0, 2, 4 and 5.
func withTransactions(t *testing.T, conn *bt.Conn, topic bt.Topic) (open *bt.Transactor) {
	x := &bt.Transactor{Conn: conn, Topic: topic, ID: "<b>billing\xff"}
	bt.Want(t, "codes", x.Init(900_000)|x.Produce(12, "paid")|x.End(5, true)|
		x.Produce(12, "refused")|x.End(5, false)|x.Produce(12, "pending"), bt.ErrNone)
	conn.MustProduce(topic, 0, bt.BatchOf("plain"))
	return x
}

func TestTransactionsInMetricsAndAdminAPI(t *testing.T) {
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 2, nil)
	x := withTransactions(t, bt.Dial(t, b.Addr), topic)
	const positive = `[0-9.e+]*[1-9][0-9.e+]*`
	awaitMetrics(t, b, "transactional_ids 1", "transactions_open 1",
		"transactions_oldest_open_seconds "+positive, "transactions_markers_owed 0",
		"transactions_held_partitions 1", "transactions_held_records 2",
		"transactions_held_oldest_seconds "+positive, "transactions_overdue_partitions 0")
	awaitText(t, b, "/api/transactions",
		`"total":1,.*billing\\\\xff","state":"Ongoing".*"partition":0,"start_offset":4,"records":2}\].*"hanging":0`)
	awaitText(t, b, "/api/topic?name="+topic.Name, `"high_watermark":6,"last_stable_offset":4`)
	marks := func() string {
		var answer struct {
			Records []struct{ Transaction string }
		}
		b.AdminJSON(t, "records", &answer, "topic", topic.Name)
		return fmt.Sprint(answer.Records)
	}
	bt.Want(t, "records", marks(), "[{committed} {commit} {aborted} {abort} {open} {}]")

	bt.Want(t, "codes", x.Init(1)|x.Add(), bt.ErrNone) // fences the open one; the next times out
	awaitMetrics(t, b, `transactions_ended_total{outcome="commit"} 1`, `transactions_ended_total{outcome="abort"} 1`,
		`transactions_ended_total{outcome="fenced"} 1`, `transactions_ended_total{outcome="timeout"} 1`,
		"transactions_open 0", "transactions_held_partitions 0", "transactions_held_oldest_seconds 0")
	x.AwaitState("CompleteAbort")
	bt.Want(t, "records", marks(), "[{committed} {commit} {aborted} {abort} {aborted} {} {abort} {abort}]")
}

func TestOverdueTransactionIsCountedAfterARestart(t *testing.T) {
	b := bt.Start(t, nil)
	withTransactions(t, bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil))
	b.Stop(t)
	b, err := bt.Launch(filepath.Dir(b.DataDir), map[string]string{"transaction.max.timeout.ms": "1"})
	if err != nil {
		t.Fatal(err)
	}
	defer b.End()
	awaitMetrics(t, b, "transactions_overdue_partitions 1", "transactions_open 1")
	if age := b.Metric(t, "millrace_transactions_held_oldest_seconds"); age > 86400 {
		t.Errorf("the age is %v s: it must be by the broker's clock, not by the record's", age)
	}
}

// A transaction whose marker cannot be written blocks its partition beyond any timeout, and every node reports it.
func TestStuckTransactionIsToldOfInACluster(t *testing.T) {
	bt.Long(t)
	c := bt.StartCluster(t, 3)
	coordinator := c.Controller(t, c.Nodes[0])
	leader, other := c.Others(coordinator)[0], c.Others(coordinator)[1]
	topic := c.NewTopic(t, map[string]string{"min.insync.replicas": "2"}, []int32{leader.ID, other.ID})
	leader.AwaitPartition(t, topic, 0, bt.InSync)
	x := &bt.Transactor{Conn: bt.Dial(t, coordinator.Addr), Topic: topic, ID: "stuck"}
	bt.Eventually(t, "the coordinator takes the id", func() bool { return x.Init(900_000) == bt.ErrNone })
	x.Conn = bt.Dial(t, leader.Addr)
	bt.Eventually(t, "the leader takes the record", func() bool { return x.Produce(12, "pending") == bt.ErrNone })
	awaitText(t, other.Broker, "/api/transactions",
		x.ID+`","state":"Ongoing".*"start_offset":0,"records":1}.*"stale":false,"nodes_missing":\[\]`)
	awaitMetrics(t, other.Broker, "transactions_held_partitions 0")

	other.Stop(t)
	leader.AwaitPartition(t, topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 1 })
	x.Conn = bt.Dial(t, coordinator.Addr)
	bt.Want(t, "commit", x.End(5, true), bt.ErrNone)
	awaitMetrics(t, coordinator.Broker, "transactions_markers_owed 1",
		"transactions_open 0", `transactions_oldest_owed_seconds [0-9.]*[1-9].*`)
	awaitMetrics(t, leader.Broker, "transactions_held_partitions 1")

	applied := coordinator.Metric(t, "millrace_meta_applied_index")
	bt.Eventually(t, "the leader knows the decision", func() bool { return leader.Metric(t, "millrace_meta_applied_index") >= applied })
	coordinator.Kill(t)
	awaitText(t, leader.Broker, "/api/transactions", `"state":"PrepareCommit".*"start_offset":0.*"hanging":0,"stale":true`)
	awaitText(t, leader.Broker, "/api/groups", `"total":0`)
}

func TestPageShowsTransactions(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, nil)
	hung, orders := b.CreateTopic(t, "payments", 1, nil), b.CreateTopic(t, "orders", 2, nil)
	b.HangTransaction(t, hung)
	withTransactions(t, bt.Dial(t, b.Addr), orders)
	for _, view := range []struct{ path, text string }{
		{
			"transactions",
			`Hanging.*--topic payments --partition 0 --start-offset 0.*<b>billing\\xff\s+Ongoing.*orders\s+0\s+<b>billing\\xff\s+4\s+2`,
		},
		{"records?topic=orders&order=oldest", `paid.*commit marker.*aborted\s*refused.*abort marker.*open transaction\s*pending.*plain`},
		{"topic?name=orders", `Last stable.*\s0\s+4\s+6\s`},
		{"", `Hanging transactions hold up read_committed consumers: 1`},
	} {
		browser.show("http://"+b.AdminAddr+"/#/"+view.path, 1200, 600, "light")
		browser.await(view.text, `/`+view.text+`/s.test(document.body?.innerText)`)
		if name, _, _ := strings.Cut(view.path, "?"); os.Getenv("MILLRACE_TEST_SHOTS") != "" {
			browser.shot(os.Getenv("MILLRACE_TEST_SHOTS") + "/transactions-" + name + ".png")
		}
	}
	for _, fault := range browser.reported() {
		t.Errorf("the browser reports: %s", fault)
	}
}
