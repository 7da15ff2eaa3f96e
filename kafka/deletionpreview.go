package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/coordinator"
)

// PreviewTag is a private tagged field of ListOffsets, which is harmless at a broker that ignores the field. In a request without
// topics it holds a coordinator.Deletion as JSON, and in the response a previewAnswer.
const PreviewTag = 0x4D58

// previewWaitMax bounds the timeout that a request for a preview may set.
const previewWaitMax = 5 * time.Minute

// ErrNoPreview is the answer of a broker that does not know PreviewTag.
var ErrNoPreview = errors.New("this broker cannot tell what a deletion would remove: that takes millrace 0.10 or later")

type previewAnswer struct {
	coordinator.Preview
	Error string `json:"error,omitempty"`
}

// PreviewRequest asks what a deletion would remove.
func PreviewRequest(d *coordinator.Deletion) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	field, _ := json.Marshal(d) // Numbers and strings always marshal.
	req.UnknownTags.Set(PreviewTag, field)
	return req
}

// PreviewOf returns the answer to a PreviewRequest.
func PreviewOf(resp *kmsg.ListOffsetsResponse) (coordinator.Preview, error) {
	var a previewAnswer
	field, ok := call.Tagged(&resp.UnknownTags, PreviewTag)
	if !ok {
		return a.Preview, ErrNoPreview
	}
	err := json.Unmarshal(field, &a)
	if a.Error != "" {
		err = errors.New(a.Error)
	}
	return a.Preview, err
}

// DeletionNeeds returns the right on the topic that a deletion takes, and so its preview too.
func DeletionNeeds(d *coordinator.Deletion) acl.Operation {
	if len(d.Before) > 0 {
		return acl.Delete
	}
	return acl.AlterConfigs
}

// previewDeletion answers a PreviewRequest, whose sender must be allowed to make the deletion. It blocks.
func (s *Server) previewDeletion(r *call.Request, field []byte, resp *kmsg.ListOffsetsResponse) {
	ctx := r.Ctx
	if req := r.Body.(*kmsg.ListOffsetsRequest); req.Version >= 10 && req.TimeoutMillis > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, min(time.Duration(req.TimeoutMillis)*time.Millisecond, previewWaitMax))
		defer cancel()
	}

	var d coordinator.Deletion
	var a previewAnswer
	rights := r.Session.Rights()
	err := json.Unmarshal(field, &d)
	if err == nil && !rights.Allows(DeletionNeeds(&d), acl.Topic, d.Topic) {
		err = kerr.TopicAuthorizationFailed
	}
	if err == nil {
		a.Preview, err = s.coordinator.Preview(ctx, &d, func(group string) bool { return rights.Allows(acl.Describe, acl.Group, group) })
	}
	if err != nil {
		a = previewAnswer{Error: err.Error()}
	}

	text, _ := json.Marshal(a) // Its times have years of four digits.
	resp.UnknownTags.Set(PreviewTag, text)
	r.ReplyBytes += len(text)
}
