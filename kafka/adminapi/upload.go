package adminapi

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// UploadTag is a tagged field of DescribeLogDirs that only millrace knows. In the request it is one of the steps below, which need
// ALTER on the cluster. In the response it is empty, or says why the step failed. The reports of TierTag show the progress.
const UploadTag = 0x4D55

// The steps of a backup on demand, in their order.
const (
	UploadRecords    = "records"    // of the named partitions; it does not wait
	UploadCheckpoint = "checkpoint" // the start offsets of share groups go into the cluster state
	UploadState      = "state"      // the controller backs the cluster state up; it does not wait
)

func (s *Service) takeUploadStep(r *call.Request, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	step, asked := call.Tagged(&req.UnknownTags, UploadTag)
	if !asked {
		return
	}
	var failure string
	switch {
	case !r.Session.Rights().Allows(acl.Alter, acl.Cluster, acl.ClusterName):
		failure = "an upload on demand needs the right ALTER on the cluster"
	case s.node.Bucket == nil:
		failure = "it has no object store: start it with millrace.tier.url"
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
		failure = fmt.Sprintf("it does not know the step %.40q of an upload: use the command of its release", step)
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

// UploadFailure returns why a broker has not taken the step that a request asked for, or "".
func UploadFailure(resp *kmsg.DescribeLogDirsResponse) string {
	failure, answered := call.Tagged(&resp.UnknownTags, UploadTag)
	if !answered {
		return "it cannot upload on demand: upgrade it"
	}
	return string(failure)
}
