package limits

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// The frame and its decoded form each fit into queued.max.request.bytes, but not both.
func TestRequestDoesNotWaitForMemoryThatItHolds(t *testing.T) {
	b := bt.Start(t, map[string]string{"socket.request.max.bytes": "7000000", "queued.max.request.bytes": "8388608",
		"millrace.net.loops": "1", "millrace.produce.decoded.bytes.max": "4194304"})
	req := &kmsg.ListGroupsRequest{StatesFilter: slices.Repeat([]string{strings.Repeat("s", 30_000)}, 100)}
	req.UnknownTags.Set(7, make([]byte, 3_000_000))
	bt.Want(t, "error code", bt.Dial(t, b.Addr).Request(req, 4).(*kmsg.ListGroupsResponse).ErrorCode, 0)
}
