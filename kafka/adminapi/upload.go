package adminapi

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// UploadTag is a private tagged field of DescribeLogDirs. In the request it holds one of the steps below, which need ALTER on
// the cluster. In the response it is empty on success, or says why the step failed. The reports of TierTag show the progress.
const UploadTag = 0x4D55

// The steps of an on-demand backup, in order.
const (
	UploadRecords    = "records"    // Starts uploading the named partitions, without waiting.
	UploadCheckpoint = "checkpoint" // Copies the start offsets of share groups into the cluster state.
	UploadState      = "state"      // Makes the controller back up the cluster state, without waiting.
)

func (s *Service) takeUploadStep(r *call.Request, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	step, asked := call.Tagged(&req.UnknownTags, UploadTag)
	if !asked {
		return
	}
	var failure string
	switch {
	case !r.Session.Rights().Allows(acl.Alter, acl.Cluster, acl.ClusterName):
		failure = "an on-demand upload needs the ALTER permission on the cluster"
	case s.node.Bucket == nil:
		failure = "no object store is configured: start the broker with millrace.tier.url"
	case s.node.Image().Store.Drill:
		failure = "this is a drill: nothing is written to the object store"
	case string(step) == UploadRecords:
		s.node.Tier.UploadNow(s.namedShards(req))
	case string(step) == UploadCheckpoint:
		if err := s.node.Tier.Checkpoint(r.Ctx); err != nil {
			failure = fmt.Sprintf("the start offsets of share groups are not backed up: %v", err)
		}
	case string(step) == UploadState:
		s.node.Bucket.Wake()
		r.Audit(errcode.None, acl.Cluster, acl.ClusterName, "upload on demand")
	default:
		failure = fmt.Sprintf("unknown upload step %.40q: use the millrace command of the broker's release", step)
	}
	resp.UnknownTags.Set(UploadTag, []byte(failure))
}

func (s *Service) namedShards(req *kmsg.DescribeLogDirsRequest) (ids []model.ShardID) {
	image := s.node.Image()
	for _, named := range req.Topics {
		t := image.TopicByName([]byte(named.Topic))
		if t == nil {
			continue
		}
		for _, p := range named.Partitions {
			ids = append(ids, model.ShardID{Topic: t.ID, Partition: p})
		}
	}
	return ids
}

// UploadFailure returns why a broker did not perform the requested upload step, or "" if it did.
func UploadFailure(resp *kmsg.DescribeLogDirsResponse) string {
	failure, answered := call.Tagged(&resp.UnknownTags, UploadTag)
	if !answered {
		return "on-demand uploads are not supported: upgrade the broker"
	}
	return string(failure)
}
