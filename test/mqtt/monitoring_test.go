package mqtt

import (
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"testing"

	bt "millrace/test/brokertest"
)

func awaitAdmin(t *testing.T, b *bt.Broker, path, pattern string) {
	t.Helper()
	var body []byte
	defer func() {
		if t.Failed() {
			t.Logf("%.3000s", body)
		}
	}()
	bt.Eventually(t, path+" to match "+pattern, func() bool {
		resp, err := http.Get("http://" + b.AdminAddr + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ = io.ReadAll(resp.Body)
		return regexp.MustCompile("(?s)" + pattern).Match(body)
	})
}

// leaveBacklog publishes three messages for an offline session and for a client that does not acknowledge.
func leaveBacklog(publisher, subscribers *fixture) {
	subscribers.connect(persistent(v5, "away"), newSession).Subscribe("a/#", 1).Send([]byte{0xe0, 0}).Expect("closed")
	subscribers.connect(persistent(v3, "slow"), newSession).Subscribe("a/+", 1)
	publisher.publishRange(publisher.connect(persistent(v5, "press"), newSession), "a/b", 0, 3)
}

const backlog = `"clients":2,"sessions":3,"offline_sessions":1,"subscriptions":1,"queued":3,.*"offline_lag":3,.*` +
	`"slow","state":"connected".*"a/\+","qos":1}\],"inflight":3.*"press".*"away","state":"offline".*"lag":3}\].*"nodes_missing":\[\]`

func TestBacklogShowsInAPIMetricsAndTop(t *testing.T) {
	f := own(t)
	leaveBacklog(f, f)
	awaitAdmin(t, f.broker, "/api/mqtt", backlog)
	awaitAdmin(t, f.broker, "/api/mqtt?prefix=aw", `"rows":\[{"id":"away"`)
	for _, series := range []string{
		"clients 2", "sessions 3", "sessions_offline 1", "subscriptions 1", "queued_messages 3", "published_messages_total 3",
	} {
		awaitAdmin(t, f.broker, "/metrics", "\nmillrace_mqtt_"+series+"\n")
	}
	binary, _ := bt.Binary()
	out, err := exec.Command(binary, "top", "--admin", f.broker.AdminAddr, "--interval", "1s", "--timeout", "1m").CombinedOutput()
	t.Logf("%s", out)
	summary := regexp.MustCompile(`(?s)MQTT: 2 clients.*offline: 1 subscription, 0 queued, lag 3 .*\nslow +connected +\S+ +1 +3 `)
	if err != nil || !summary.Match(out) {
		t.Errorf("top lacks the backlog: %v", err)
	}
}

func TestAnyNodeShowsTheSessionsOfTheCluster(t *testing.T) {
	bt.Long(t)
	c := startCluster(t, 2)
	leaveBacklog(on(t, c.Node(1).Broker), on(t, c.Node(3).Broker))
	asked := c.Node(2).Broker
	awaitAdmin(t, asked, "/api/overview", `"mqtt":true`)
	awaitAdmin(t, asked, "/api/mqtt", backlog)
	awaitAdmin(t, asked, "/api/mqtt?limit=1", `"rows":\[{"id":"slow","state":"connected","node_id":3.*"more":true`)
	c.Node(3).Kill(t)
	awaitAdmin(t, asked, "/api/mqtt", `"clients":1,.*"nodes_missing":\[3\]`)
}
