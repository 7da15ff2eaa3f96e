package access

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/admin"
	"millrace/test/brokertest"
)

const (
	adminWrite = "millrace.admin.write=true"
	adminToken = "millrace.admin.token=the-token-of-prometheus"
	bearer     = "Authorization: Bearer the-token-of-prometheus"
)

func basic(user string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// web sends "METHOD PATH [BODY]" with header lines to the admin endpoint, and returns "STATUS BODY" and any cookie.
func (f *fixture) web(headers, line string) string {
	f.Helper()
	words := append(strings.SplitN(line, " ", 3), "")
	req, _ := http.NewRequest(words[0], "http://"+f.broker.AdminAddr+words[1], strings.NewReader(words[2]))
	req.Close = true
	for header := range strings.Lines("Content-Type: application/json\n" + headers) {
		name, value, _ := strings.Cut(strings.TrimSpace(header), ": ")
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		f.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s%s", resp.StatusCode, body, resp.Header.Get("Set-Cookie"))
}

func (f *fixture) wantWeb(headers, line, pattern string) string {
	f.Helper()
	got := f.web(headers, line)
	if !regexp.MustCompile("^(?s)" + pattern).MatchString(got) {
		f.Errorf("%s with %q: got %.600q, want %s", line, headers, got, pattern)
	}
	return got
}

func (f *fixture) awaitWeb(headers, line, pattern string) {
	f.Helper()
	brokertest.Eventually(f, line+" to give "+pattern, func() bool {
		return regexp.MustCompile("^(?s)" + pattern).MatchString(f.web(headers, line))
	})
}

func (f *fixture) cookie(user, password string) string {
	f.Helper()
	got := f.wantWeb("", fmt.Sprintf(`POST /api/login {"user":%q,"password":%q}`, user, password),
		"200.*Max-Age=43200; HttpOnly; SameSite=Strict")
	return "Cookie: " + regexp.MustCompile(`millrace-[^;]*`).FindString(got)
}

func (f *fixture) commit(group string, topic brokertest.Topic) {
	f.Helper()
	f.root.MustProduce(topic, 0, brokertest.NewBatch(brokertest.Values(1, "a record")...))
	request := (&brokertest.Member{Group: group, Generation: -1}).CommitRequest(topic, 0, nil)
	f.codes(f.root.Request(request, 8), 0)
}

func (f *fixture) awaitAudit(words ...string) {
	f.Helper()
	line := regexp.MustCompile(strings.Join(words, ".*"))
	brokertest.Eventually(f, line.String(), func() bool { return line.MatchString(f.broker.Log()) })
}

// adminRoutes lists, for each route, the permissions that it needs and the rest of a valid request.
var adminRoutes = map[string]struct{ needs, rest string }{
	"GET /{$}": {"nothing", ""}, "GET /page.css": {"nothing", ""}, "GET /page.svg": {"nothing", ""},
	"GET /page.js": {"nothing", ""}, "GET /cluster.js": {"nothing", ""}, "GET /session.js": {"nothing", ""},
	"GET /records.js": {"nothing", ""}, "GET /reset.js": {"nothing", ""}, "GET /export.js": {"nothing", ""},
	"GET /diagnosis.js": {"nothing", ""}, "GET /topic.js": {"nothing", ""}, "GET /deletion.js": {"nothing", ""},
	"GET /configs.js": {"nothing", ""}, "GET /quotas.js": {"nothing", ""}, "GET /age.js": {"nothing", ""},

	"GET /tier.js": {"nothing", ""}, "GET /mirror.js": {"nothing", ""}, "GET /traffic.js": {"nothing", ""},
	"GET /transactions.js": {"nothing", ""}, "GET /mqtt.js": {"nothing", ""}, "GET /place.js": {"nothing", ""},
	"GET /overview.js": {"nothing", ""}, "GET /access.js": {"nothing", ""}, "GET /units.js": {"nothing", ""},
	"GET /healthz": {"nothing", ""}, "GET /readyz": {"nothing", ""}, "GET /readyz/caught-up": {"nothing", ""},

	"POST /api/mirror/start":       {"alter cluster", ` {"addresses":[]}`},
	"POST /api/mirror/promote":     {"alter cluster", ` {"all":true}`},
	"POST /api/mirror/acknowledge": {"alter cluster", ` {"all":true}`},

	"POST /api/login":            {"nothing", ` {"user":"bob","password":"` + password + `"}`},
	"POST /api/logout":           {"nothing", " {}"},
	"GET /metrics":               {"token", ""},
	"GET /debug/pprof/":          {"super", "heap"},
	"GET /debug/pprof/cmdline":   {"super", ""},
	"GET /debug/pprof/profile":   {"super", "?seconds=1"},
	"GET /debug/pprof/symbol":    {"super", ""},
	"GET /debug/pprof/trace":     {"super", "?seconds=0.01"},
	"/":                          {"missing", "x"},
	"/api/":                      {"missing", "x"},
	"GET /api/session":           {"login", ""},
	"GET /api/pages":             {"login", ""},
	"GET /api/overview":          {"login", ""},
	"GET /api/units":             {"login", ""},
	"GET /api/topics":            {"login", ""},
	"GET /api/groups":            {"login", ""},
	"GET /api/cluster":           {"describe cluster", ""},
	"GET /api/space":             {"describe cluster", ""},
	"GET /api/history":           {"describe cluster", ""},
	"GET /api/transactions":      {"describe cluster", ""},
	"GET /api/mirror":            {"describe cluster", ""},
	"GET /api/mqtt":              {"describe cluster", ""},
	"GET /api/traffic":           {"describe cluster", ""},
	"GET /api/diagnosis":         {"describe cluster", "?seconds=1"},
	"GET /api/old-clients":       {"describe cluster", ""},
	"GET /api/clients":           {"describe cluster", ""},
	"GET /api/users":             {"describe cluster", ""},
	"GET /api/acls":              {"describe cluster", ""},
	"GET /api/quotas":            {"describe_configs cluster", ""},
	"GET /api/broker/configs":    {"describe_configs cluster", ""},
	"GET /api/topic":             {"describe topic t", "?name=t"},
	"GET /api/group":             {"describe group g", "?id=g"},
	"GET /api/records":           {"read topic t", "?topic=t"},
	"GET /api/topic/records":     {"read topic t", "?topic=t"},
	"GET /api/topic/configs":     {"describe_configs topic t", "?name=t"},
	"GET /api/topic/groups":      {"describe topic t", "?name=t"},
	"GET /api/topic/deletion":    {"delete topic t", "?name=t&before=-1"},
	"GET /api/group/reset":       {"read group g,read topic t", "?id=g&topic=t&to=latest"},
	"POST /api/group/reset":      {"read group g,read topic t", ` {"id":"g","topic":"t","offsets":{"0":1}}`},
	"POST /api/records/produce":  {"write topic t", ` {"name":"t","partition":0,"value":"confidential"}`},
	"POST /api/topic/create":     {"create topic new", ` {"name":"new"}`},
	"POST /api/topic/partitions": {"alter topic t", ` {"name":"t","count":2}`},
	"POST /api/topic/configs":    {"alter_configs topic t", ` {"name":"t","set":{"retention.ms":"-1"}}`},
	"POST /api/broker/configs":   {"alter_configs cluster", ` {"name":"","set":{"max.connections":"99"}}`},
	"POST /api/quotas":           {"alter_configs cluster", ` {"entity":{"user":"bob"},"set":{"producer_byte_rate":5000}}`},
	"POST /api/topic/delete":     {"delete topic new", ` {"name":"new"}`},
	"POST /api/records/delete":   {"delete topic t", ` {"name":"t","before":-1}`},
	"POST /api/group/delete":     {"delete group g", ` {"id":"g"}`},
}

func TestS59EveryAdminRouteNeedsItsRight(t *testing.T) {
	f := start(t, adminWrite, adminToken)
	hidden, shown := f.topic("hidden"), f.topic("t")
	f.commit("g", shown)
	f.commit("g", hidden)
	f.commit("hidden", hidden)
	f.commit("hidden", shown)
	alice, everything := f.cookie("alice", password), []string{"all topic", "all group", "all cluster"}
	f.equal(len(admin.Routes()), len(adminRoutes))
	for _, pattern := range admin.Routes() {
		route, known := adminRoutes[pattern]
		line := strings.TrimSuffix(pattern, "{$}") + route.rest
		if !known {
			t.Fatalf("%s has no row in adminRoutes", pattern)
		}
		var got string
		f.only()
		switch route.needs {
		case "nothing":
			f.wantWeb("", line, "200")
			continue
		case "missing":
			line = "GET " + line
			f.wantWeb(alice, line, "404")
		case "login":
			got = f.wantWeb(alice, line, "200")
		case "token", "super":
			f.only(everything...)
			f.wantWeb(alice, line, "403")
			f.wantWeb(basic("admin"), line, "200")
		default:
			f.wantWeb(alice, line, "403")
			for right := range strings.SplitSeq(route.needs, ",") {
				f.only(append(everything, "!"+right)...)
				f.wantWeb(basic("alice"), line, "403")
			}
			f.only(strings.Split(route.needs, ",")...)
			// The mirror routes answer 409 because there is no source cluster.
			status := map[bool]string{true: "409", false: "200"}[strings.HasPrefix(pattern, "POST /api/mirror/")]
			got = f.wantWeb(alice, line, status)
		}
		// DESCRIBE on the cluster reveals the data directories, as it does in DescribeLogDirs. So do a broker's settings.
		showsDirs := route.needs == "describe cluster" || pattern == "GET /api/broker/configs"
		if strings.Contains(got, `"hidden"`) || (!showsDirs && strings.Contains(got, f.broker.DataDir)) {
			t.Errorf("%s shows too much: %s", line, got)
		}
		f.wantWeb("", line, "401")
		f.wantWeb(bearer, line, map[bool]string{true: "200", false: "401"}[route.needs == "token"])
	}
	f.awaitAudit("changed", "User:alice", "127.0.0.1", "HTTP", "DeleteTopics", "new")
	f.awaitAudit("changed", "User:alice", "HTTP", "AlterClientQuotas", "bob")
	f.awaitAudit("denied", "User:alice", "HTTP", "READ")
	f.awaitAudit("changed", "User:alice", "HTTP", "Produce", "partition 0 offset 2")
	f.awaitAudit("changed", "User:alice", "HTTP", "OffsetCommit", "t 0=1")
	f.equal(strings.Contains(f.broker.Log(), "confidential"), false)
}

func TestAdminNamesAFillingDiskOnlyWithDescribeOnTheCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	brokertest.MountTmpfs(t, dir, "64m")
	b, err := brokertest.Launch(dir, settingsOf(authorizer, useSASL, mechanisms, bootstrap()))
	if err != nil {
		t.Fatal(err)
	}
	defer b.End()
	f, alice := &fixture{t, b, b.DialLocal(t)}, basic("alice")
	f.only("describe cluster")
	f.equal(strings.Contains(f.wantWeb(alice, "GET /api/cluster", `200.*"free_bytes"`), "filling"), false)
	var disk syscall.Statfs_t
	f.equal(syscall.Statfs(dir, &disk), nil)
	f.equal(os.WriteFile(dir+"/hog", make([]byte, int64(disk.Bavail)*disk.Bsize-5<<20), 0o600), nil)
	f.awaitWeb(alice, "GET /api/cluster", `200.*"filling":\["`+regexp.QuoteMeta(b.DataDir)+`"\]`)
	f.only()
	f.wantWeb(alice, "GET /api/cluster", "403")
	f.equal(strings.Contains(f.wantWeb(alice, "GET /api/overview", "200"), dir), false)
}

func TestAdminSumsLeaveOutHiddenTopics(t *testing.T) {
	f := start(t, adminWrite)
	f.commit("g", f.topic("t"))
	f.commit("g", f.topic("hidden"))
	alice, root := basic("alice"), basic("admin")
	f.wantWeb(root, `POST /api/topic/configs {"name":"t","set":{"retention.ms":"-1"}}`, "200")
	f.only("delete topic t", "describe group g")
	f.wantWeb(alice, "GET /api/overview", `200.*"topics":1,"partitions":1,"groups":1,"connections":0,.*"limited":true`)
	f.wantWeb(alice, "GET /api/topics?filter=hid", `200 {"total":1,"matches":0`)
	f.wantWeb(alice, "GET /api/topic?name=t", `200.*"cleanup_policy":null,.*"configs":\[\]`)
	f.wantWeb(alice, "GET /api/topics", `200.*"replication_factor":1,"cleanup_policy":null`)
	f.wantWeb(root, "GET /api/topics", `200.*"cleanup_policy":"delete"`)
	f.wantWeb(root, "GET /api/users?filter=alice", `200.*"rows":\[{"name":"alice","mechanisms":\["SCRAM-[^]]*\],"super":false,"acls":2}\]`)
	f.wantWeb(root, "GET /api/acls", `200.*"User:alice","permission":"allow","operations":\["DELETE"\],"resource":"topic","name":"t"`)
	for _, line := range []string{"GET /api/groups", "GET /api/group?id=g"} {
		f.wantWeb(alice, line, `200.*"offsets":1,"lag":1,`)
		f.wantWeb(root, line, `200.*"offsets":2,"lag":2,`)
	}
	for _, line := range []string{"GET /api/topic?name=", "GET /api/records?partition=9&topic="} {
		f.equal(strings.ReplaceAll(f.web(alice, line+"hidden"), "hidden", "absent"), f.web(alice, line+"absent"))
	}
	f.wantWeb(alice, "GET /api/topic?name=t&name=hidden", "400")
	f.wantWeb(alice, `POST /api/records/delete {"name":"t","NAME":"hidden","before":-1}`, "403")
	f.only("describe topic t", "describe_configs topic t")
	f.wantWeb(alice, "GET /api/topic?name=t", "200.*retention.ms")
	f.only("describe cluster")
	f.wantWeb(alice, "GET /api/mqtt", `200.*"filters_hidden":true`)
	f.only("describe cluster", "read topic mqtt.sessions")
	f.wantWeb(alice, "GET /api/mqtt", `200.*"filters_hidden":false`)
}

func TestAdminLeavesOutHiddenTopicsOfShareGroups(t *testing.T) {
	f := start(t)
	for _, name := range []string{"t", "hidden"} {
		f.root.MustProduce(f.topic(name), 0, brokertest.BatchOf("job"))
		f.equal(f.root.AlterShareOffset("g", name, 0, 0), 0)
	}
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"t", "hidden"}}
	f.codes(f.root.Request(join, 1), 0)
	alice, root := basic("alice"), basic("admin")
	f.only("describe topic t", "describe group g")
	f.awaitWeb(root, "GET /api/groups", `200.*"offsets":2,"lag":2,`)
	f.wantWeb(root, "GET /api/group?id=g", `200.*"assigned":.*"hidden".*"queue_list":.*"hidden"`)
	for _, line := range []string{"GET /api/groups", "GET /api/group?id=g"} {
		f.equal(strings.Contains(f.wantWeb(alice, line, `200.*"offsets":1,"lag":1,`), "hidden"), false)
	}
	f.wantWeb(alice, "GET /api/group?id=g", `200.*"assigned":\[{"topic":"t".*"queue_list":\[{"topic":"t"`)
}

func TestAdminStatusOfStreamsGroupsNamesNoHiddenTopic(t *testing.T) {
	f := start(t)
	f.topic("t")
	f.equal(f.root.NewThread("g", "t", kmsg.TopicInfo{Topic: "hidden", ReplicationFactor: 5}).Beat(), "0 active, 0 standby, status 3")
	f.only("describe topic t", "describe group g")
	f.wantWeb(basic("admin"), "GET /api/group?id=g",
		`200.*"status":"MISSING_INTERNAL_TOPICS: .*Creating hidden failed with INVALID_REPLICATION_FACTOR`)
	f.wantWeb(basic("alice"), "GET /api/group?id=g", `200.*"status":"MISSING_INTERNAL_TOPICS",`)
}

func TestAdminLeavesOutHiddenTransactions(t *testing.T) {
	f := start(t)
	x := f.root.NewTransactor(f.topic("t"))
	brokertest.Want(t, "produce", x.Produce(12, "open"), brokertest.ErrNone)
	f.only("describe cluster")
	f.wantWeb(basic("alice"), "GET /api/transactions", `200 {"total":0,`)
	f.only("describe cluster", "describe transactional_id "+x.ID)
	f.wantWeb(basic("alice"), "GET /api/transactions", `200 {"total":1,.*"held":\[\]`)
	f.wantWeb(basic("admin"), "GET /api/transactions", `200.*"topic":"t"`)
}

func TestAdminLoginEndsAtOnce(t *testing.T) {
	f := start(t)
	const who = "GET /api/session"
	f.equal(f.wantWeb("", `POST /api/login {"user":"alice","password":"x"}`, "401"),
		f.web("", `POST /api/login {"user":"nobody","password":"x"}`))
	f.wantWeb("", `POST /api/login {"user":1}`, "400")
	f.wantWeb("Content-Type: text/plain", "POST /api/login {}", "415")
	f.wantWeb("Authorization: Bearer", "GET /metrics", "401")
	f.wantWeb(basic("admin"), `POST /api/topic/create {"name":"t"}`, "405")

	first, second, bob := f.cookie("alice", password), f.cookie("alice", password), f.cookie("bob", password)
	f.wantWeb(first+"\nSec-Fetch-Site: same-site", who, "403")
	f.wantWeb(first, "POST /api/logout {}", "200.*Max-Age=0")
	f.wantWeb(first, who, "401")
	f.wantWeb(second, who, `200 {"user":"alice","method":"cookie"`)
	f.codes(f.root.Request(brokertest.SetPasswordRequest("alice", "next", scram.SHA256), 0), 0)
	f.wantWeb(second, who, "401")
	f.wantWeb(basic("alice"), who, "401")

	third := f.cookie("alice", "next")
	f.codes(f.root.Request(brokertest.DeleteUserRequest("alice"), 0), 0)
	f.wantWeb(third, who, "401")
	f.codes(f.root.Request(brokertest.SetPasswordRequest("alice", "next", scram.SHA256), 0), 0)
	f.wantWeb(third, who, "401")
	f.wantWeb(bob, who, "200")
	f.awaitAudit("login failed", "User:alice", "HTTP")
}

func TestAdminRightsInACluster(t *testing.T) {
	brokertest.Long(t)
	t.Parallel()
	c := brokertest.NewCluster(t, 3, authorizer, useSASL, bootstrap(), adminWrite, "default.replication.factor=1", "super.users=User:admin")
	for _, n := range c.Nodes {
		n.Spawn(t)
	}
	for _, n := range c.Nodes {
		n.AwaitReady(t)
	}
	f, alice := &fixture{t, c.Nodes[0].Broker, c.Nodes[0].DialLocal(t)}, basic("alice")
	f.only("all topic t")
	f.awaitWeb(alice, "GET /api/session", `200.*"create_topics":true`)
	f.wantWeb(alice, `POST /api/topic/create {"name":"t","partitions":3}`, "200")
	f.awaitWeb(alice, `POST /api/records/delete {"name":"t","before":-1}`, "200")
	for i, n := range c.Nodes {
		line := fmt.Sprint("GET /api/records?topic=t&partition=", i)
		f.awaitWeb(alice, line, "200")
		f.wantWeb(basic("bob"), line, "403")
		(&fixture{T: t, broker: n.Broker}).awaitAudit("changed", "User:alice", "HTTP", "DeleteRecords")
	}

	f.wantWeb(basic("admin"), `POST /api/topic/create {"name":"twice","replication_factor":2}`, "200")
	f.awaitWeb(basic("admin"), "GET /api/topic?name=twice", `200.*"replication_factor":2`)
	f.wantWeb(alice, "GET /api/session", `200.*"alter_quotas":false`)
	for i, n := range c.Nodes {
		settings := fmt.Sprint("GET /api/broker/configs?name=", i+1)
		f.wantWeb(alice, settings, "403")
		f.awaitWeb(basic("admin"), settings, fmt.Sprintf(`200.*"millrace.bootstrap.users","value":null.*"node.id","value":"%d"`, i+1))

		there := &fixture{T: t, broker: n.Broker}
		quota := fmt.Sprintf(`POST /api/quotas {"entity":{"user":"bob"},"set":{"producer_byte_rate":%d}}`, 5000+i)
		there.wantWeb(alice, quota, "403")
		there.wantWeb(basic("admin"), quota, "200")
		there.awaitAudit("changed", "User:admin", "HTTP", "AlterClientQuotas", "bob")
		f.awaitWeb(basic("admin"), "GET /api/quotas", fmt.Sprintf(`200.*"producer_byte_rate":%d`, 5000+i))
	}
}
