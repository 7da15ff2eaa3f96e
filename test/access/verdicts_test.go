package access

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/progress"
	"millrace/kafka/groupapi"
	"millrace/test/brokertest"
)

func TestVerdictCoversOnlyWhatTheClientMayDescribe(t *testing.T) {
	f := start(t)
	committer := &brokertest.Member{Group: "g", Generation: -1}
	for _, name := range []string{"t", "hidden"} {
		topic := f.topic(name)
		f.root.MustProduce(topic, 0, brokertest.Numbered(0, 200))
		f.codes(f.root.Request(committer.CommitRequest(topic, 0, nil), 8), 0)
	}
	ask := func(c *brokertest.Conn) (progress.Report, bool) {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = "g"
		groupapi.AskProgress(&g, true /* detailed */)
		resp := c.Request(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{g}}, 8).(*kmsg.OffsetFetchResponse)
		return groupapi.Progress(&resp.Groups[0])
	}
	brokertest.Eventually(t, "both partitions have a verdict", func() bool {
		r, _ := ask(f.root)
		return len(r.Partitions) == 2
	})

	alice := f.as("alice")
	f.only("describe topic t", "describe group g", "describe cluster")
	r, _ := ask(alice)
	f.equal([]any{len(r.Partitions), r.Partitions[0].Topic, *r.Lag}, []any{1, "t", 200})
	for _, line := range []string{"GET /api/group?id=g", "GET /api/diagnosis?seconds=1"} {
		f.equal(strings.Contains(f.wantWeb(basic("alice"), line, `200.*"verdict"`), "hidden"), false)
	}

	f.only("describe topic t", "describe cluster")
	_, answered := ask(alice)
	f.equal(answered, false)
	f.equal(strings.Contains(f.wantWeb(basic("alice"), "GET /api/diagnosis?seconds=1", "200"), `"verdict"`), false)
}

// `group list` asks for the verdicts of all listed groups, and a user who may describe the cluster is shown all.
func TestListingVerdictsIsNoDenial(t *testing.T) {
	f := start(t)
	f.commit("g", f.topic("t"))
	alice := f.as("alice")
	want := func(topics []kmsg.OffsetFetchRequestGroupTopic, code int16) {
		t.Helper()
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group, g.Topics = "g", topics
		groupapi.AskProgress(&g, false /* detailed */)
		got := alice.Request(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{g}}, 8).(*kmsg.OffsetFetchResponse).Groups[0]
		_, judged := groupapi.Progress(&got)
		f.equal([]any{got.ErrorCode, len(got.Topics), judged}, []any{code, 0, false})
	}
	noTopics := []kmsg.OffsetFetchRequestGroupTopic{}

	f.only("describe cluster", "describe topic t")
	want(noTopics, brokertest.ErrNone)
	f.wantWeb(basic("admin"), "GET /metrics", `200.*\nmillrace_auth_denials_total 0\n`)
	want(nil /* all topics */, kerr.GroupAuthorizationFailed.Code)
	f.only("describe topic t")
	want(noTopics, kerr.GroupAuthorizationFailed.Code)
}
