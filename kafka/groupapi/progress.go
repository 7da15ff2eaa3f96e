package groupapi

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/group/progress"
)

// ProgressTag is a private tagged field of OffsetFetch from version 8. In a group of the request it asks for that group's verdict,
// with the details if its one byte is 1. In a group of the response it holds a progress.Report as JSON.
const ProgressTag = 0x4D47

// AskProgress makes a group of a request ask for its verdict.
func AskProgress(g *kmsg.OffsetFetchRequestGroup, detailed bool) {
	field := []byte{0}
	if detailed {
		field[0] = 1
	}
	g.UnknownTags.Set(ProgressTag, field)
}

// Progress returns the verdict in a group of a response, if it has one.
func Progress(g *kmsg.OffsetFetchResponseGroup) (r progress.Report, ok bool) {
	field, ok := call.Tagged(&g.UnknownTags, ProgressTag)
	ok = ok && json.Unmarshal(field, &r) == nil
	return r, ok
}

// listsWithoutVerdict reports whether a request asks for nothing but the verdict of a group that its sender may list, but not describe.
// That is left out without a denial, since the sender cannot tell such groups from the others in a list.
func listsWithoutVerdict(r *call.Request, in *kmsg.OffsetFetchRequestGroup) bool {
	if _, asked := call.Tagged(&in.UnknownTags, ProgressTag); !asked || in.Topics == nil || len(in.Topics) > 0 {
		return false
	}
	rights := r.Session.Rights()
	return rights.Allows(acl.Describe, acl.Cluster, acl.ClusterName) && !rights.Allows(acl.Describe, acl.Group, in.Group)
}

// addProgress adds a group's verdict if the request asks for it. It covers the topics that the sender may describe.
func (s *Service) addProgress(r *call.Request, in *kmsg.OffsetFetchRequestGroup, out *kmsg.OffsetFetchResponseGroup) {
	field, asked := call.Tagged(&in.UnknownTags, ProgressTag)
	if !asked {
		return
	}
	rights := r.Session.Rights()
	sees := func(topic string) bool { return rights.Allows(acl.Describe, acl.Topic, topic) }
	if report, ok := s.coordinator.Report(in.Group, len(field) == 1 && field[0] == 1, sees); ok {
		text, _ := json.Marshal(report) // Its numbers are finite.
		out.UnknownTags.Set(ProgressTag, text)
		r.ReplyBytes += len(text)
	}
}
