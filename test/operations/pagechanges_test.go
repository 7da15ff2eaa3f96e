package operations

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func wantGet(t *testing.T, b *bt.Broker, target, pattern string) {
	t.Helper()
	code, body := b.AskAdmin(t, "GET", target)
	if got := fmt.Sprint(code, " ", body); !regexp.MustCompile("^(?s)" + pattern).MatchString(got) {
		t.Errorf("%.200s: got %.2000s, want %s", target, got, pattern)
	}
}

func wantPost(t *testing.T, b *bt.Broker, path, body string, code int, text string, headers ...string) {
	t.Helper()
	if gotCode, got := post(t, b, path, body, headers...); gotCode != code || !strings.Contains(got, text) {
		t.Errorf("%s %.200s: got %d %s, want %d %s", path, body, gotCode, got, code, text)
	}
}

func TestAdminProduces(t *testing.T) {
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true"})
	topic := b.CreateTopic(t, "t", 7, map[string]string{"cleanup.policy": "compact", "max.message.bytes": "1000"})
	f := func(fields string, code int, text string, headers ...string) {
		t.Helper()
		wantPost(t, b, "/api/records/produce", `{"name":"t",`+fields+`}`, code, text, headers...)
	}
	f(`"partition":0,"key":"k","value":"v"`, 403, "another site", "Sec-Fetch-Site", "cross-site")
	f(`"partition":0,"key":"k","value":"v"`, 415, "application/json", "Content-Type", "text/plain")
	f(`"partition":0,"value":"v"`, 400, "needs a key")
	f(`"partition":0,"key":"k","value":"`+strings.Repeat("v", 1000)+`"`, 400, "max.message.bytes")
	f(`"partition":7,"key":"k"`, 404, "no partition 7")
	f(`"partition":-1,"key":"k"`, 404, "no partition -1")
	f(`"key":"k","key_base64":"AA=="`, 400, "not as both")
	f(`"key":"k","value_base64":"!"`, 400, "base64")
	f(`"partition":0,"key":"","value_base64":"/wA=","headers":[{"key":"a","value":"1"},{"key":"a","value":""}]`, 200, "")
	f(`"partition":0,"key":"k"`, 200, "")
	c := bt.Dial(t, b.Addr)
	got := c.Records(topic, 0, 0)
	if len(got) != 2 || got[0].Key == nil || string(got[0].Value) != "\xff\x00" ||
		fmt.Sprintf("%s", got[0].Headers) != "[{a 1} {a }]" || got[1].Value != nil {
		t.Errorf("a consumer gets %+v", got)
	}
	f(`"key":"foobar"`, 200, "") // its murmur2 is -790332482
	bt.Want(t, "the key's partition",
		string(c.Records(topic, (-790332482&0x7fffffff)%7, c.LogEnd(topic, (-790332482&0x7fffffff)%7)-1)[0].Key), "foobar")
}

func TestAdminResetsOffsets(t *testing.T) {
	b := startWithPage(t, map[string]string{"millrace.admin.write": "true", "group.initial.rebalance.delay.ms": "0"})
	topic, c := b.CreateTopic(t, "t", 2, map[string]string{"retention.ms": "-1"}), bt.Dial(t, b.Addr)
	for i := range int64(10) {
		c.MustProduce(topic, 0, bt.NewBatch(bt.Values(1000*i, "v")...))
	}
	wantPost(t, b, "/api/records/delete", `{"name":"t","partition":0,"before":2}`, 200, "")
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":6}}`, 200, "")
	for query, offset := range map[string]int{"earliest": 2, "latest": 10, "time&value=4500": 5, "time&value=0": 2, "time&value=99000": 10,
		"offset&value=7": 7, "offset&value=99": 10, "shift&value=-1": 5, "shift&value=-99": 2} {
		wantGet(t, b, "/api/group/reset?id=g&topic=t&to="+query,
			fmt.Sprintf(`200 {"rows":\[{"partition":0,"current":6,"offset":%d,"lag":%d[,}]`, offset, 10-offset))
	}
	wantGet(t, b, "/api/group/reset?id=g&topic=t&to=shift&value=-1", `200 {"rows":\[{[^}]*}\],.*"skipped":\[1\]`)
	wantGet(t, b, "/api/group/reset?id=g&topic=t&to=latest", `200 .*"skipped":\[\]`)
	for _, query := range []string{"", "&to=time", "&to=latest&value=1", "&to=offset&value=-1", "&to=noon"} {
		wantGet(t, b, "/api/group/reset?id=g&topic=t"+query, "400")
	}
	for _, offsets := range []string{`{}`, `{"0":1,"2":1}`, `{"0":-1}`, `{"x":1}`} {
		wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":`+offsets+`}`, 400, "")
	}
	bt.Want(t, "the offset after previews and refusals", c.Committed("g", topic).Offset, 6)
	awaitText(t, b, "/api/topic/groups?name=t", `"rows":\[{"id":"g","state":"Empty","members":0,"offsets":1,"lag":4}\]`)
	wantGet(t, b, "/api/topic/groups?name="+b.NewTopic(t, 1, nil).Name, `200 .*"rows":\[\]`)

	b.NewMember(t, "g", "t").JoinAlone(t)
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":3}}`, 409, "has members")
	bt.Want(t, "the offset of a group with members", c.Committed("g", topic).Offset, 6)
}

func TestAdminShowsConfigSources(t *testing.T) {
	b := startWithPage(t, map[string]string{"log.retention.hours": "1"})
	b.CreateTopic(t, "t", 1, map[string]string{"segment.ms": "99000"})
	wantGet(t, b, "/api/topic/configs?name=t", `200 .*"rows":\[{"name":"segment.ms","value":"99000","source":"DYNAMIC_TOPIC_CONFIG".*`+
		`"retention.ms","value":"3600000","source":"STATIC_BROKER_CONFIG","setting":"log.retention.hours".*`+
		`"cleanup.policy","value":"delete","source":"DEFAULT_CONFIG"`)
	b.CreateTopic(t, "kept", 1, map[string]string{"retention.ms": "-1"})
	wantGet(t, b, "/api/topic/configs?name=kept", `200 .*"rows":\[{"name":"retention.ms","value":"-1"[^}]*"fallback":"3600000"}`)
	wantPost(t, b, "/api/quotas", `{"entity":{"user":"a"},"set":{"producer_byte_rate":1}}`, 405, "millrace.admin.write")
	wantPost(t, b, "/api/records/produce", `{"name":"t"}`, 405, "millrace.admin.write")
	wantPost(t, b, "/api/group/reset", `{"id":"g","topic":"t","offsets":{"0":0}}`, 405, "millrace.admin.write")
}

func TestAdminChangesQuotas(t *testing.T) {
	b := writableBroker(t)
	f := func(entity, rest string, code int, text string) {
		t.Helper()
		wantPost(t, b, "/api/quotas", `{"entity":{`+entity+`},`+rest+`}`, code, text)
	}
	f(`"user":"a"`, `"set":{}`, 400, "at least one quota")
	f(`"user":"a"`, `"set":{"producer_byte_rate":"1"}`, 400, "cannot parse")
	f(`"user":"a"`, `"set":{"producer_byte_rate":-1}`, 400, "producer_byte_rate")
	f(`"user":"a"`, `"set":{"producer_byte_rate":1,"speed":1}`, 400, `"speed" is unknown`)
	f(`"user":"a"`, `"set":{"producer_byte_rate":1},"delete":["producer_byte_rate"]`, 400, "more than once")
	f(`"team":"a"`, `"set":{"producer_byte_rate":1}`, 400, `"team" is unknown`)
	wantGet(t, b, "/api/quotas", `200 {"total":0`)

	f(`"ip":null`, `"set":{"connection_creation_rate":50}`, 200, "")
	wantGet(t, b, "/api/quotas", `200 .*\[{"entity":{"ip":null},"quotas":{"connection_creation_rate":50}}\]`)
	f(`"ip":null`, `"delete":["connection_creation_rate"]`, 200, "")
	wantGet(t, b, "/api/quotas", `200 {"total":0`)
}

func TestAdminShowsSettingsButNoSecrets(t *testing.T) {
	b := startWithPage(t, map[string]string{
		"num.partitions": "3", "ssl.key.password": "confidential", "listener.name.plaintext.ssl.keystore.password": "confidential",
	})
	wantGet(t, b, "/api/broker/configs", `200 .*"num.partitions","value":"3","source":"STATIC_BROKER_CONFIG".*`+
		`"ssl.key.password","value":null,"source":"STATIC_BROKER_CONFIG"[^}]*"sensitive":true`)
	_, body := b.AskAdmin(t, "GET", "/api/broker/configs")
	bt.Want(t, "a secret is shown", strings.Contains(body, "confidential"), false)
	wantGet(t, b, "/api/broker/configs?name=7", "404 .*no broker 7")
	wantGet(t, b, "/api/broker/configs?name=x", "400 .*not a whole number")
}
