package operations

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// post sends a change request to the admin API and returns the status and the error.
func post(t *testing.T, b *bt.Broker, path, body string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+b.AdminAddr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var got struct{ Error string }
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, got.Error
}

// Changes through the page behave like those of a Kafka client. Invalid and cross-origin requests change nothing.
func TestAdminWrites(t *testing.T) {
	b := bt.Start(t, map[string]string{"millrace.admin.write": "true"})
	if b.AdminAddr == "" {
		t.Skip("the broker from outside has no page")
	}
	c := bt.Dial(t, b.Addr)
	f := func(code int, holds, path, body string, headers ...string) {
		t.Helper()
		if got, text := post(t, b, "/api/"+path, body, headers...); got != code || !strings.Contains(text, holds) {
			t.Errorf("%s %.80s %v: %d %q, want %d with %q", path, body, headers, got, text, code, holds)
		}
	}
	f(415, "application/json", "topic/create", `{"name":"a"}`, "Content-Type", "text/plain")
	f(415, "application/json", "topic/create", `{"name":"a"}`, "Content-Type", "application/x-www-form-urlencoded")
	f(403, "another site", "topic/create", `{"name":"a"}`, "Sec-Fetch-Site", "cross-site")
	f(400, "cannot parse", "topic/create", `{"name":"a"`)
	f(400, "unknown field", "topic/create", `{"name":"a","factor":1}`)
	f(400, "too large", "topic/create", `{"name":"`+strings.Repeat("a", 70_000)+`"}`)
	f(400, "INVALID_TOPIC_EXCEPTION", "topic/create", `{"name":"a/b"}`)
	f(400, "retention.ms", "topic/create", `{"name":"a","configs":{"retention.ms":"soon"}}`)
	f(404, "no such path", "topic", `{}`)
	bt.Want(t, "a topic of a refused request", c.TopicExists("a"), false)

	f(200, "", "topic/create", `{"name":"a","partitions":2,"configs":{"retention.ms":"5000"}}`)
	f(400, "TOPIC_ALREADY_EXISTS", "topic/create", `{"name":"a"}`)
	bt.Want(t, "retention.ms", *c.TopicConfig(t, "a", "retention.ms").Value, "5000")
	f(400, "segment.bytes", "topic/configs", `{"name":"a","set":{"segment.bytes":"1"},"delete":["retention.ms"]}`)
	bt.Want(t, "after a refused change", *c.TopicConfig(t, "a", "retention.ms").Value, "5000")
	f(200, "", "topic/configs", `{"name":"a","set":{"segment.bytes":"1048576"},"delete":["retention.ms"]}`)
	bt.Want(t, "segment.bytes", *c.TopicConfig(t, "a", "segment.bytes").Value, "1048576")
	bt.Want(t, "retention.ms", *c.TopicConfig(t, "a", "retention.ms").Value, "604800000")
	f(400, "max.connections", "broker/configs", `{"name":"1","set":{"max.connections":"0"}}`)
	f(400, "INVALID_REQUEST", "broker/configs", `{"name":"7","set":{"max.connections":"1"}}`)
	f(200, "", "broker/configs", `{"name":"1","set":{"max.connections":"1"}}`) // locks out every client but c
	lockedOut, err := net.Dial("tcp", b.Addr)
	if err == nil {
		_, err = lockedOut.Read(make([]byte, 1))
		lockedOut.Close()
	}
	bt.Want(t, "a connection beyond the limit", err, io.EOF)
	f(200, "", "broker/configs", `{"name":"1","delete":["max.connections"]}`)
	bt.Dial(t, b.Addr).Versions()
	f(400, "INVALID_PARTITIONS", "topic/partitions", `{"name":"a","count":1}`)
	f(200, "", "topic/partitions", `{"name":"a","count":3}`)

	topic := bt.Topic{Name: "a"}
	for p := range int32(3) {
		c.MustProduce(topic, p, bt.BatchOf("one", "two", "three"))
	}
	start := func(want ...int64) {
		t.Helper()
		for p, at := range want {
			if got := c.LogStart(topic, int32(p)); got != at {
				t.Errorf("partition %d begins at %d, want %d", p, got, at)
			}
		}
	}
	f(404, "no topic", "records/delete", `{"name":"none","before":-1}`)
	f(400, "before", "records/delete", `{"name":"a"}`)
	f(400, "OFFSET_OUT_OF_RANGE", "records/delete", `{"name":"a","partition":0,"before":4}`)
	f(400, "UNKNOWN_TOPIC_OR_PARTITION", "records/delete", `{"name":"a","partition":2147483647,"before":1}`)
	start(0, 0, 0)
	f(200, "", "records/delete", `{"name":"a","partition":1,"before":2}`)
	start(0, 2, 0)
	f(400, "OFFSET_OUT_OF_RANGE", "records/delete", `{"name":"a","offsets":{"0":1,"2":4}}`)
	f(400, "UNKNOWN_TOPIC_OR_PARTITION", "records/delete", `{"name":"a","offsets":{"0":1,"3":1}}`)
	f(400, "negative", "records/delete", `{"name":"a","offsets":{"0":-1}}`)
	f(400, "combined", "records/delete", `{"name":"a","before":1,"offsets":{"0":1}}`)
	start(0, 2, 0)
	f(200, "", "records/delete", `{"name":"a","offsets":{"0":1,"2":2}}`)
	start(1, 2, 2)
	f(200, "", "records/delete", `{"name":"a","before":-1}`)
	start(3, 3, 3)

	m := b.NewMember(t, "g", "t")
	m.Generation = -1
	m.Commit(8, topic, 1, nil)
	f(400, "GROUP_ID_NOT_FOUND", "group/delete", `{"id":"none"}`)
	f(200, "", "group/delete", `{"id":"g"}`)
	f(400, "GROUP_ID_NOT_FOUND", "group/delete", `{"id":"g"}`)
	f(200, "", "topic/delete", `{"name":"a"}`)
	f(400, "UNKNOWN_TOPIC_OR_PARTITION", "topic/delete", `{"name":"a"}`)
	bt.Want(t, "the deleted topic", c.TopicExists("a"), false)

	var overview struct{ Write bool }
	b.AdminJSON(t, "overview", &overview)
	if !overview.Write {
		t.Error("the page is not told that it may write")
	}
}

func TestAdminDeletesNoRecordsWhenItRefuses(t *testing.T) {
	b := writableBroker(t)
	topic, c := b.CreateTopic(t, "t", 2, nil), bt.Dial(t, b.Addr)
	b.CreateTopic(t, "table", 1, map[string]string{"cleanup.policy": "compact"})
	c.MustProduce(topic, 0, bt.BatchOf("a", "b", "c"))
	c.MustProduce(topic, 1, bt.BatchOf("a"))
	const path = "/api/records/delete"

	wantPost(t, b, path, `{"name":"t","before":2}`, 400, "OFFSET_OUT_OF_RANGE: partition 1 ends at offset 1")
	wantPost(t, b, path, `{"name":"t","partition":8,"before":1}`, 400, "has partitions 0 to 1, not 8")
	wantPost(t, b, path, `{"name":"table","before":-1}`, 400, "POLICY_VIOLATION: the topic is compacted")
	bt.Want(t, "the log start offset after the refusals", c.LogStart(topic, 0), 0)

	wantPost(t, b, path, `{"name":"t","before":1}`, 200, "")
	for p := range int32(2) {
		bt.Want(t, "the log start offset", c.LogStart(topic, p), 1)
	}
}

func TestAdminDeletesAtNoLeaderWhenItRefuses(t *testing.T) {
	c := bt.StartCluster(t, 3, "millrace.admin.write=true")
	topic := c.NewTopic(t, nil, []int32{1}, []int32{2})
	first := bt.Dial(t, c.Node(1).Addr)
	first.MustProduce(topic, 0, bt.BatchOf("a", "b", "c"))
	bt.Dial(t, c.Node(2).Addr).MustProduce(topic, 1, bt.BatchOf("a"))

	wantPost(t, c.Node(1).Broker, "/api/records/delete", `{"name":"`+topic.Name+`","before":2}`, 400, "partition 1 ends at offset 1")
	bt.Want(t, "the log start offset after the refusal", first.LogStart(topic, 0), 0)
	wantPost(t, c.Node(1).Broker, "/api/records/delete", `{"name":"`+topic.Name+`","before":1}`, 200, "")
	bt.Want(t, "the log start offset", first.LogStart(topic, 0), 1)
}
