package operations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin/schemas/schemastest"
	bt "millrace/test/brokertest"
)

type look struct {
	Records []struct {
		Partition   int32
		Offset      int64
		Transaction string
		Value       struct{ Text string }
	}
	Cursor             string
	End                bool
	Scanned, Remaining int64
	Undecoded          int64
	Unavailable        []struct{ Partition int32 }
}

// browse follows the cursor to the end. It returns the truncated values, and the last response with the counts of all.
func browse(t *testing.T, b *bt.Broker, topic bt.Topic, cursor string, parameters ...string) (values []string, last look, looks int) {
	t.Helper()
	for ; !last.End; cursor = last.Cursor {
		looks++
		if looks > 2000 {
			t.Fatalf("%v makes no progress: %+v", parameters, last)
		}
		before := last
		last = look{}
		b.AdminJSON(t, "topic/records", &last, append([]string{"topic", topic.Name, "cursor", cursor}, parameters...)...)
		last.Scanned += before.Scanned
		last.Undecoded += before.Undecoded
		for _, r := range last.Records {
			values = append(values, fmt.Sprintf("%.20s", r.Value.Text))
		}
	}
	return values, last, looks
}

func wantBrowsed(t *testing.T, b *bt.Broker, topic bt.Topic, want []string, parameters ...string) {
	t.Helper()
	if got, _, _ := browse(t, b, topic, "", parameters...); !slices.Equal(got, want) {
		t.Errorf("%v:\n got %v\nwant %v", parameters, got, want)
	}
}

func reversed(values []string) []string {
	values = slices.Clone(values)
	slices.Reverse(values)
	return values
}

// checkBrowsing spreads runs of records over three partitions, and expects each exactly once and in order, with any paging.
func checkBrowsing(t *testing.T, asked *bt.Broker, topic bt.Topic, leader func(partition int32) *bt.Conn) (all []string) {
	t.Helper()
	const base = 1_700_000_000_000
	random := rand.New(rand.NewPCG(1, 2))
	for len(all) < 300 {
		var records []bt.Record
		for i := range 1 + random.Int32N(20) {
			all = append(all, fmt.Sprint("v", len(all), "."))
			records = append(records, bt.Record{Value: []byte(all[len(all)-1]), Timestamp: base + int64(len(all)-1), OffsetDelta: i})
		}
		partition := random.Int32N(3)
		leader(partition).MustProduce(topic, partition, bt.NewBatch(records...).Compressed(int16(random.IntN(2))*bt.Zstd))
	}
	sevens := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return !strings.HasSuffix(v, "7.") })
	for _, limit := range []string{"7", "500"} {
		wantBrowsed(t, asked, topic, all, "order", "oldest", "limit", limit)
		wantBrowsed(t, asked, topic, reversed(all), "limit", limit)
		wantBrowsed(t, asked, topic, all[250:], "order", "oldest", "limit", limit, "time", strconv.Itoa(base+250))
		wantBrowsed(t, asked, topic, reversed(all[:51]), "limit", limit, "time", strconv.Itoa(base+50))
	}
	wantBrowsed(t, asked, topic, sevens, "order", "oldest", "limit", "2", "search", "7.")
	wantBrowsed(t, asked, topic, reversed(sevens), "limit", "2", "search", "7.")
	wantBrowsed(t, asked, topic, nil, "search", "absent")
	wantBrowsed(t, asked, topic, nil, "search", "V29")
	wantBrowsed(t, asked, topic, append([]string{"v29."}, all[290:300]...), "order", "oldest", "search", "V29", "ignore_case", "true")
	wantBrowsed(t, asked, topic, nil, "tombstones", "true")
	for _, order := range []string{"oldest", "newest"} {
		for _, search := range []string{"v", "7."} {
			_, counts, _ := browse(t, asked, topic, "", "order", order, "limit", "3", "search", search)
			bt.Want(t, order+": the records searched for "+search, counts.Scanned, int64(len(all)))
		}
	}

	old, tail, _ := browse(t, asked, topic, "", "order", "tail")
	for p := range int32(3) {
		all = append(all, fmt.Sprint("new", p))
		leader(p).MustProduce(topic, p, bt.NewBatch(bt.Values(base+1000+int64(p), all[len(all)-1])...))
	}
	fresh, _, _ := browse(t, asked, topic, tail.Cursor, "order", "tail")
	bt.Want(t, "the tail", fmt.Sprint(old, fresh), "[] [new0 new1 new2]")
	return all
}

func startWithPage(t *testing.T, settings map[string]string) *bt.Broker {
	t.Helper()
	b := bt.Start(t, settings)
	if b.AdminAddr == "" {
		t.Skip("the broker from outside has no page")
	}
	return b
}

func TestBrowse(t *testing.T) {
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true"})
	topic, c := b.NewTopic(t, 3, map[string]string{"retention.ms": "-1"}), bt.Dial(t, b.Addr)
	checkBrowsing(t, b, topic, func(int32) *bt.Conn { return c })

	_, tail, _ := browse(t, b, topic, "", "order", "tail")
	wantPost(t, b, "/api/topic/partitions", `{"name":"`+topic.Name+`","count":4}`, 200, "")
	c.MustProduce(topic, 3, bt.BatchOf("a", "b", "c"))
	added, _, _ := browse(t, b, topic, tail.Cursor, "order", "tail")
	bt.Want(t, "the tail of a new partition", fmt.Sprint(added), "[a b c]")
	wantBrowsed(t, b, topic, []string{"b", "a"}, "partitions", "3", "offset", "1")
	both, _, _ := browse(t, b, topic, "", "partitions", "3, 0", "search", "new")
	bt.Want(t, "a list of partitions", fmt.Sprint(both), "[new0]")
	wantPost(t, b, "/api/records/delete", `{"name":"`+topic.Name+`","partition":3,"before":2}`, 200, "")
	wantBrowsed(t, b, topic, []string{"c"}, "partitions", "3-3", "offset", "1", "order", "oldest")

	for query, want := range map[string]string{"cursor=" + tail.Cursor: "400 .*cursor",
		"cursor=!": "400 .*cursor", "partitions=2-1": "400 .*FIRST-LAST",
		"partitions=-1": "400 .*FIRST-LAST", "partitions=4": "404 .*0 to 3",
		"topic_id=other": "409 .*created again", "order=tail&time=1": "400 .*give one", "order=up": "400 .*newest", "limit=501": "400 .*500"} {
		wantGet(t, b, "/api/topic/records?topic="+topic.Name+"&"+query, want)
	}
}

func TestBrowseFromATimeFindsRecordsOutOfOrder(t *testing.T) {
	b := startWithPage(t, nil)
	random := rand.New(rand.NewPCG(3, 4))
	for _, count := range []int32{36, 3000} { // The second is longer than what the first leg reads.
		topic, c := b.NewTopic(t, 2, map[string]string{"retention.ms": "-1"}), bt.Dial(t, b.Addr)
		want := map[string][]string{}
		for p := range int32(2) {
			var records []bt.Record
			for i := range count {
				r := bt.Record{Value: fmt.Append(nil, p, "-", i), Timestamp: 1000 + random.Int64N(9), OffsetDelta: i}
				records = append(records, r)
				if r.Timestamp <= 1004 {
					want["newest"] = append(want["newest"], string(r.Value))
				}
				if r.Timestamp >= 1004 {
					want["oldest"] = append(want["oldest"], string(r.Value))
				}
			}
			c.MustProduce(topic, p, bt.NewBatch(records...))
		}

		for order, values := range want {
			got, counts, _ := browse(t, b, topic, "", "order", order, "time", "1004", "limit", fmt.Sprint(count/7))
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(values))) || counts.Scanned != int64(len(values)) {
				t.Errorf("%s: %d records of %d scanned, want %d", order, len(got), counts.Scanned, len(values))
			}
		}
	}
}

func TestSearchCountsWhatItCannotRead(t *testing.T) {
	b := startWithPage(t, nil)
	topic, c := b.NewTopic(t, 2, nil), bt.Dial(t, b.Addr)
	for p := range int32(2) {
		c.MustProduce(topic, p, bt.BatchOf(slices.Repeat([]string{`{"n": 1, "r": NaN}`, `{"n": 1`, `{"n": 2}`}, 20)...))
	}
	for _, order := range []string{"oldest", "newest"} {
		found, counts, _ := browse(t, b, topic, "", "order", order, "where", ".n == 1", "limit", "3")
		bt.Want(t, order+": found, searched and unread", fmt.Sprint(len(found), counts.Scanned, counts.Undecoded), "40 120 40")
	}
}

func TestBrowseMarksTransactions(t *testing.T) {
	b := startWithPage(t, nil)
	topic := b.NewTopic(t, 1, nil)
	x := bt.Dial(t, b.Addr).NewTransactor(topic)
	bt.Want(t, "produce", x.Produce(12, "refused"), bt.ErrNone)
	bt.Want(t, "abort", x.End(5, false), bt.ErrNone)
	x.AwaitState("CompleteAbort")
	bt.Want(t, "produce", x.Produce(12, "pending"), bt.ErrNone)
	wantGet(t, b, "/api/topic/records?topic="+topic.Name, `200 .*pending.*"open".*"abort".*refused.*"aborted"`)
}

func TestSearchIsBoundedAndGoesOn(t *testing.T) {
	bt.Long(t)
	b := startWithPage(t, nil)
	topic, c := b.NewTopic(t, 2, nil), bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("needle 1"))
	for i := range int32(90) {
		c.MustProduce(topic, i%2, bt.BatchOf(strings.Repeat("hay", 300_000)))
	}
	// Small records make the steps backwards far too long for the large ones.
	c.MustProduce(topic, 0, bt.BatchOf(slices.Repeat([]string{"hay"}, 2000)...))
	c.MustProduce(topic, 0, bt.BatchOf("needle 2"))
	for order, want := range map[string]string{"oldest": "[needle 1 needle 2]", "newest": "[needle 2 needle 1]"} {
		found, _, looks := browse(t, b, topic, "", "order", order, "search", "needle")
		if fmt.Sprint(found) != want || looks < 2 {
			t.Errorf("%s: %v in %d looks at 81 MB", order, found, looks)
		}
	}
}

func TestBrowseManyPartitions(t *testing.T) {
	bt.Long(t)
	b := startWithPage(t, nil)
	topic := b.NewTopic(t, 1002, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 1001, bt.BatchOf("far"))
	wantGet(t, b, "/api/topic/records?topic="+topic.Name, `200 {"records":\[\].*"partitions_left":2`)
	wantBrowsed(t, b, topic, []string{"far"}, "partitions", "2-1001")
	wantGet(t, b, "/api/topic/records?topic="+topic.Name+"&cursor="+strings.Repeat("A", 10_000), "400 .*cursor")
}

func TestRecordsPageInACluster(t *testing.T) {
	bt.Long(t)
	// The session timeout is also how long a node waits for another's records.
	c := bt.StartCluster(t, 3, "millrace.admin.write=true", "broker.session.timeout.ms=20000")
	topic, asked := c.NewTopic(t, map[string]string{"retention.ms": "-1"}, []int32{1}, []int32{2}, []int32{3}), c.Node(1)
	var leaders []*bt.Conn
	for p := range int32(3) {
		leaders = append(leaders, bt.Dial(t, c.Node(p+1).Addr))
		asked.AwaitPartition(t, topic, p, bt.InSync)
		bt.Eventually(t, "the leader to serve", func() bool { return leaders[p].ListOffset(topic, p, -1).ErrorCode == bt.ErrNone })
	}
	checkBrowsing(t, asked.Broker, topic, func(p int32) *bt.Conn { return leaders[p] })
	for i, n := range c.Nodes {
		n.AwaitPartition(t, topic, 1, bt.InSync)
		wantPost(t, n.Broker, "/api/records/produce", `{"name":"`+topic.Name+`","partition":1,"value":"by page"}`, 200, "")
		wantPost(t, n.Broker, "/api/group/reset", fmt.Sprintf(`{"id":"g","topic":%q,"offsets":{"%d":5}}`, topic.Name, i), 200, "")
	}
	wantBrowsed(t, asked.Broker, topic, []string{"by page", "by page", "by page"}, "search", "page")
	awaitText(t, asked.Broker, "/api/group/reset?id=g&to=shift&value=-2&topic="+topic.Name, `("current":5,"offset":3,.*){3}`)

	c.Node(3).Kill(t)
	awaitText(t, asked.Broker, "/api/topic/records?topic="+topic.Name, `by page.*"unavailable":\[{"partition":2,[^}]*}\]`)
}

// registryBroker has a topic with a record of each format, and one whose schema is unknown.
func registryBroker(t *testing.T) (*bt.Broker, bt.Topic) {
	registry := schemastest.Start(t)
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true", "log.retention.hours": "24",
		"millrace.schema.registry.url": registry.URL, "millrace.schema.registry.user.info": schemastest.UserInfo})
	topic, c := b.CreateTopic(t, "orders", 3, map[string]string{"max.message.bytes": "2000000"}), bt.Dial(t, b.Addr)
	for i, value := range []string{
		"\x00\x00\x00\x00\x63\xff",
		`{"total":12345678901234567890.50,"2":[],"1":"<img src=x>"}`,
		registry.Add("j", "JSON", "{}") + `{"order": 1041, "state": "shipped"}`,
		registry.Add("p", "PROTOBUF", `syntax = "proto3"; message Refund { int32 order = 1; string reason = 2; }`) +
			"\x00\x08\x92\x08\x12\x07damaged",
		registry.Add("a", "AVRO", `{"type":"record","name":"Order","fields":[{"name":"order","type":"long"},{"name":"city","type":"string"},
			{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},`+
			`{"name":"items","type":{"type":"array","items":"string"}}]}`) +
			"\xa6\x10\x08Oslo\x02\x04\x08lamp\x08desk\x00",
	} {
		c.MustProduce(topic, int32(i%3), bt.NewBatch(bt.Record{
			Key:       fmt.Append(nil, "order-", 1039+i),
			Value:     []byte(value),
			Timestamp: bt.Now() - 60_000 + int64(i)*1000,
		}))
	}
	return b, topic
}

func TestRecordsAreDecoded(t *testing.T) {
	b, _ := registryBroker(t)
	wantGet(t, b, "/api/topic/records?topic=orders",
		`200 .*"AVRO".*1043.*Oslo.*"PROTOBUF".*1042.*"JSON".*1041.*`+
			`"base64":"AAAAAGP/","decoded":{"schema_id":99,"error":"[^"]*404.*"undecoded":1,`)
	// The symbol is in the schema alone.
	wantGet(t, b, "/api/topic/records?topic=orders&search=PAID", `200 {"records":\[{"partition":1,"offset":1,[^\]]*Oslo`)
	wantGet(t, b, "/api/topic/records?topic=orders&search=paid&ignore_case=true", `200 {"records":\[{"partition":1,"offset":1,`)
	wantGet(t, b, "/api/records?topic=orders&partition=1&search=PAID", `200 .*"records":\[{"partition":1,"offset":1,[^\]]*Oslo`)
	for _, c := range bt.Dial(t, b.Addr).DescribeConfigs(kmsg.ConfigResourceTypeBroker, "1", nil).Configs {
		if c.Value != nil && strings.Contains(*c.Value, schemastest.UserInfo) {
			t.Errorf("%s shows the registry's login", c.Name)
		}
	}
	if strings.Contains(b.Log(), schemastest.UserInfo) {
		t.Error("the log shows the registry's login")
	}
}

func TestBrowseFindsTombstones(t *testing.T) {
	b := startWithPage(t, nil)
	topic, c := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	records := []bt.Record{{Key: []byte("gone")}, {Key: []byte("empty"), Value: []byte{}}, {Key: []byte("left")}, {Value: []byte("v")}}
	for _, r := range records {
		r.Timestamp = bt.Now()
		c.MustProduce(topic, 0, bt.NewBatch(r))
	}
	f := func(want string, parameters ...string) {
		t.Helper()
		var got look
		b.AdminJSON(t, "topic/records", &got, append([]string{"topic", topic.Name, "tombstones", "true"}, parameters...)...)
		var offsets []int64
		for _, r := range got.Records {
			offsets = append(offsets, r.Offset)
		}
		bt.Want(t, fmt.Sprint("the tombstones of ", parameters), fmt.Sprint(offsets), want)
	}
	f("[2 0]")
	f("[0 2]", "order", "oldest")
	f("[0]", "search", "gone")
	f("[]", "search", "empty")
}
