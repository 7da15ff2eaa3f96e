package operations

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
)

func TestAssignedPartitionsWithoutACommitHaveLag(t *testing.T) {
	c := bt.StartCluster(t, 3, "group.initial.rebalance.delay.ms=0")
	topic := c.NewTopic(t, nil, []int32{1}, []int32{2}, []int32{3})
	for p := range int32(3) {
		bt.Dial(t, c.Nodes[p].Addr).MustProduce(topic, p, bt.BatchOf("a", "b", "c"))
	}
	m := c.Controller(t, c.Nodes[0]).NewMember(t, "g", topic.Name)
	m.Enter()()
	// A group's leader may assign a partition twice, and one that does not exist.
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: topic.Name, Partitions: []int32{0, 1, 2, 2, 9, -1}}, {Topic: "absent", Partitions: []int32{0}}}}
	bt.Want(t, "sync", m.Sync(map[string]string{m.ID: string(assignment.AppendTo(nil))}).ErrorCode, bt.ErrNone)
	bt.Want(t, "commit", m.Commit(8, topic, 2, nil), bt.ErrNone)
	const uncommitted = `"uncommitted_list":\[{[^}]*"partition":1,"offset":0,"lag":3,"end_offset":3.*{[^}]*"partition":2,`
	for target, pattern := range map[string]string{
		"/api/groups":                          `"offsets":1,"lag":7,.*"uncommitted":2`,
		"/api/topic/groups?name=" + topic.Name: `"offsets":1,"lag":7,"uncommitted":2`,
		"/api/group?id=g":                      uncommitted,
	} {
		for _, n := range c.Nodes {
			bt.Eventually(t, target+" has "+pattern, func() bool {
				_, body := n.AskAdmin(t, "GET", target)
				return regexp.MustCompile(pattern).MatchString(body)
			})
		}
	}
}

func TestPageSumsAGroupsLagByTopic(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	c, few, many := bt.Dial(t, b.Addr), b.CreateTopic(t, "few", 1, nil), b.CreateTopic(t, "many", 2, nil)
	c.MustProduce(few, 0, bt.BatchOf("a", "b", "c"))
	c.MustProduce(many, 0, bt.BatchOf("a", "b", "c"))
	c.MustProduce(many, 1, bt.BatchOf("a", "b"))
	m := b.NewMember(t, "g", few.Name)
	m.Enter()()
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: few.Name, Partitions: []int32{0}}, {Topic: many.Name, Partitions: []int32{0, 1}}}}
	bt.Want(t, "sync", m.Sync(map[string]string{m.ID: string(assignment.AppendTo(nil))}).ErrorCode, bt.ErrNone)
	bt.Want(t, "commit", m.Commit(8, few, 2, nil), bt.ErrNone)
	browser.show("http://"+b.AdminAddr+"/#/group?id=g", 1280, 640, "light")
	browser.await("the sums", `[...document.querySelectorAll('div:not([hidden]) > div > [aria-label="Lag by topic"] td')]
		.map((cell) => cell.textContent).join() === 'many,2,5,few,1,1'`)
}

// countsBroker has a topic as Kafka Streams writes it for a windowed count.
func countsBroker(t *testing.T) *bt.Broker {
	b := startWithPage(t, nil)
	bt.Dial(t, b.Addr).MustProduce(b.CreateTopic(t, "counts", 1, nil), 0, bt.NewBatch(bt.Record{
		Key: []byte("anna\x00\x00\x01\x9b\x79\x6d\xd6\x00"), Value: []byte("\x00\x00\x00\x00\x00\x00\x04\xd2"), Timestamp: bt.Now(),
		Headers: []bt.Header{{Key: "attempt", Value: []byte("\x00\x00\x00\x03")}},
	}))
	return b
}

func TestRecordsOfKafkasSerializersAreDecoded(t *testing.T) {
	b := countsBroker(t)
	for _, path := range []string{"/api/topic/records?topic=counts", "/api/records?topic=counts"} {
		wantGet(t, b, path+"&search=1234", `200 .*"format":"time-window:string".*2026-01-01T12:00:00Z.*`+
			`{"format":"long","text":"1234","guessed":true}.*{"format":"int","text":"3"`)
		wantGet(t, b, path+"&value_format=hex&key_format=long", `200 .*"error":"it has 12 bytes.*{"format":"hex","text":"00000000000004d2"}`)
		wantGet(t, b, path+"&value_format=time-window", `400 .*value_format=.*is not one of auto`)
	}
}

func TestPageOffersFormats(t *testing.T) {
	browser, b := startChromium(t), countsBroker(t)
	browser.show("http://"+b.AdminAddr+"/#/records?topic=counts", 1280, 640, "light")
	browser.await("the guess", `/time window\?.*anna.*Long\?1234/.test(document.querySelector('.records')?.textContent)`)
	browser.eval(`(e => { e.value = 'hex'; e.onchange(); })(document.getElementById('value-format'))`)
	browser.await("the chosen format", `document.querySelector('.records').textContent.includes('hex00000000000004d2')`)
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}

func TestAdminListsQuotas(t *testing.T) {
	b := startWithPage(t, nil)
	bt.Dial(t, b.Addr).Request(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}, {Type: "client-id", Name: new("etl")}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 5000}},
	}}}, 1)
	wantGet(t, b, "/api/quotas?filter=etl", `200 .*\[{"entity":{"client-id":"etl","user":null},"quotas":{"producer_byte_rate":5000}}\]`)
	wantGet(t, b, "/api/quotas?filter=other", `200 {"total":1,"matches":0`)
}

func TestPageShowsTheACLsOfATopic(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:root"})
	root := b.DialLocal(t)
	root.Request(bt.SetPasswordRequest("root", "right", scram.SHA256), 0)
	root.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec("orders", 1, nil)), 7)
	allow := func(user string, resource kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType, name string) {
		root.Request(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: resource, ResourceName: name, ResourcePatternType: pattern,
			Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}, 3)
	}
	allow("by-name", kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "orders")
	allow("by-prefix", kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypePrefixed, "ord")
	allow("by-wildcard", kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "*")
	allow("other-topic", kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "orders-old")
	allow("other-resource", kmsg.ACLResourceTypeGroup, kmsg.ACLResourcePatternTypeLiteral, "orders")
	browser.show("http://"+b.AdminAddr+"/#/topic?name=orders&tab=acls", 1280, 640, "light")
	browser.await("the login", "Boolean(document.getElementById('password'))")
	browser.eval("user.value = 'root', password.value = 'right', document.forms[0].requestSubmit()")
	browser.await("the three ACLs", `[...document.querySelectorAll('[data-label=Principal]')]
		.map((cell) => cell.textContent).sort().join() === 'User:by-name,User:by-prefix,User:by-wildcard'`)
}

func TestGroupsLagIsTheSumOfItsPartitions(t *testing.T) {
	b := startWithPage(t, nil)
	topic, c := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	m := b.NewMember(t, "g")
	m.Generation = -1
	bt.Want(t, "commit", m.Commit(8, topic, 0, nil), bt.ErrNone)
	awaitText(t, b, "/api/group?id=g", `"offset_list":\[{`)

	// The requests follow each other sooner than the cached list of groups expires.
	for produced := range int64(5) {
		var got struct {
			Lag  int64
			Rows []struct{ Lag int64 } `json:"offset_list"`
		}
		b.AdminJSON(t, "group", &got, "id", "g")
		if len(got.Rows) != 1 || got.Lag != got.Rows[0].Lag {
			t.Errorf("after %d records, the group's lag is %d and that of its partitions %v", produced, got.Lag, got.Rows)
		}
		c.MustProduce(topic, 0, bt.BatchOf("a"))
	}
}
