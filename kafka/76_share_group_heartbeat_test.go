package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/fields"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

func TestW01ShareGroupsWaitForTheirLevel(t *testing.T) {
	h := newHandlerTest(t)
	h.create("t", 1)
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "q", MemberID: "m", SubscribedTopicNames: []string{"t"}}
	refused := ask[*kmsg.ShareGroupHeartbeatResponse](h, 1, join)
	equal(h, "heartbeat", refused.ErrorCode, errcode.UnsupportedVersion)
	equal(h, "it names the way out", strings.Contains(*refused.ErrorMessage, "millrace cluster upgrade"), true)
	equal(h, "alter", ask[*kmsg.AlterShareGroupOffsetsResponse](h, 0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q"}).ErrorCode,
		errcode.UnsupportedVersion)
	for _, configs := range []map[string]string{{"share.auto.offset.reset": "earliest"},
		{config.DeadLetterTopic: "dlq.t"}, {config.TakesDeadLetters: "true"}} {
		equal(h, "a config is refused", h.s.node.CheckLevel(configs) != nil, true)
	}
	equal(h, "snapshot", string(fields.Bytes(h.apply.groups.View())), "\x02\x00")

	if _, err := h.s.node.Controller.RaiseLevel(t.Context(), cluster.RaiseLevel{Level: cluster.LevelShareGroups}); err != nil {
		t.Fatal(err)
	}
	equal(h, "at the level", ask[*kmsg.ShareGroupHeartbeatResponse](h, 1, join).ErrorCode, errcode.None)
}
