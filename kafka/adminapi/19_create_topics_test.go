package adminapi

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCreatedTopicsEncodeLikeKmsg(t *testing.T) {
	resp := &kmsg.CreateTopicsResponse{ThrottleMillis: 7}
	for i := range 301 {
		resp.Topics = append(resp.Topics, createdTopic(fmt.Sprint("topic-", i), int16(i), "why"))
		for resp.Version = 2; resp.Version <= resp.MaxVersion(); resp.Version++ {
			if !bytes.Equal(createdTopics{resp}.AppendTo(nil), resp.AppendTo(nil)) {
				t.Fatalf("%d topics differ in version %d", i+1, resp.Version)
			}
		}
	}
}
