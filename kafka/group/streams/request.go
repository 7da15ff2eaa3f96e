package streams

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/reconcile"
)

// Request is a StreamsGroupHeartbeat that has passed the checks that do not depend on a group.
type Request struct {
	*kmsg.StreamsGroupHeartbeatRequest
	ClientID, ClientHost string

	// Attempted is set once the caller has tried to create the topics of a TopicsMissing error. Failure is why that failed.
	Attempted bool
	Failure   string

	topology *Topology // Set only if the member is joining.
	encoded  []byte    // The encoded topology.
	owned    reported
}

// NewRequest runs the checks that do not depend on a group. It may be called from any goroutine.
func NewRequest(req *kmsg.StreamsGroupHeartbeatRequest, clientID, clientHost string) (r *Request, err error) {
	if fault := faultOf(req); fault != "" {
		return nil, refuse(kerr.InvalidRequest, "%s", fault)
	}
	if err := checkSizes(req); err != nil {
		return nil, err
	}
	r = &Request{StreamsGroupHeartbeatRequest: req, ClientID: clientID, ClientHost: clientHost}
	if req.ActiveTasks != nil {
		r.owned = reported{}
		for role, list := range [][]kmsg.TaskIDs{Active: req.ActiveTasks, Standby: req.StandbyTasks} {
			for _, tasks := range list {
				if key := (Key{tasks.SubtopologyID, Role(role)}); len(tasks.Partitions) > 0 {
					r.owned[key] = append(r.owned[key], tasks.Partitions...)
				}
			}
		}
		for _, partitions := range r.owned {
			slices.Sort(partitions)
		}
	}
	if req.Topology != nil {
		r.topology, r.encoded, err = newTopology(req.Topology)
	}
	return r, err
}

// Topics returns the topics that the request's topology names.
func (r *Request) Topics() []string {
	if r.topology == nil {
		return nil
	}
	return r.topology.Topics()
}

// Joins reports whether the request is a join, which may create a member and a group.
func (r *Request) Joins() bool { return r.MemberEpoch == reconcile.EpochJoin }

func faultOf(req *kmsg.StreamsGroupHeartbeatRequest) string {
	empty := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	joins, reports := req.MemberEpoch == reconcile.EpochJoin, req.ActiveTasks != nil
	switch {
	case empty(&req.MemberID):
		return "MemberId can't be empty."
	case empty(&req.Group):
		return "GroupId can't be empty."
	case empty(req.InstanceID):
		return "InstanceId can't be empty."
	case empty(req.RackID):
		return "RackId can't be empty."
	case req.MemberEpoch < reconcile.EpochLeaveStatic:
		return "MemberEpoch must be -2 or more."
	case req.MemberEpoch == reconcile.EpochLeaveStatic && req.InstanceID == nil:
		return "InstanceId can't be null."
	case reports != (req.StandbyTasks != nil) || reports != (req.WarmupTasks != nil):
		return "If one task-type is non-null, all must be non-null."
	case joins && req.RebalanceTimeoutMillis == -1:
		return "RebalanceTimeoutMs must be provided in first request."
	case joins && (!reports || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0):
		return "ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining."
	case joins && req.Topology == nil:
		return "Topology must be non-null when (re-)joining."
	case !joins && req.Topology != nil:
		return "Topology can only be provided when (re-)joining."
	}
	return ""
}

func checkSizes(req *kmsg.StreamsGroupHeartbeatRequest) error {
	if len(req.ClientTags) > tagsMax {
		return refuse(kerr.InvalidRequest, "ClientTags has %d tags, %d are allowed.", len(req.ClientTags), tagsMax)
	}
	texts := []*string{&req.MemberID, req.InstanceID, req.RackID, req.ProcessID}
	if req.UserEndpoint != nil {
		texts = append(texts, &req.UserEndpoint.Host)
	}
	for i := range req.ClientTags {
		texts = append(texts, &req.ClientTags[i].Key, &req.ClientTags[i].Value)
	}
	for _, s := range texts {
		if s != nil && len(*s) > stringBytesMax {
			return refuse(kerr.InvalidRequest, "An id, host or tag has %d bytes, %d are allowed.", len(*s), stringBytesMax)
		}
	}
	n := 0
	for _, tasks := range slices.Concat(req.ActiveTasks, req.StandbyTasks, req.WarmupTasks) {
		n += max(len(tasks.Partitions), 1)
	}
	n = max(n, len(req.TaskOffsets), len(req.TaskEndOffsets))
	if n > tasksMax {
		return refuse(kerr.InvalidRequest, "The request names %d tasks, %d are allowed.", n, tasksMax)
	}
	return nil
}

// updated returns m with the fields of the request applied. A join starts from empty metadata.
func (r *Request) updated(m Metadata) Metadata {
	if r.Joins() {
		m = Metadata{MemberID: m.MemberID}
	}
	set := func(to, from *string) {
		if from != nil && *to != *from {
			*to = strings.Clone(*from)
		}
	}
	set(&m.InstanceID, r.InstanceID)
	set(&m.RackID, r.RackID)
	set(&m.ProcessID, r.ProcessID)
	set(&m.ClientID, &r.ClientID)
	set(&m.ClientHost, &r.ClientHost)
	if r.RebalanceTimeoutMillis != -1 {
		m.RebalanceTimeout = time.Duration(max(r.RebalanceTimeoutMillis, 0)) * time.Millisecond
	}
	if e := r.UserEndpoint; e != nil {
		m.Endpoint = Endpoint{strings.Clone(e.Host), e.Port}
	}
	if r.ClientTags != nil {
		m.Tags = nil
		for _, t := range r.ClientTags {
			m.Tags = append(m.Tags, Tag{strings.Clone(t.Key), strings.Clone(t.Value)})
		}
	}
	return m
}

// taskOffsets holds the offsets that a member has reported for its task state. They are not durable, since members report them
// every minute.
type taskOffsets struct{ current, end []kmsg.TaskOffset }

// updatedOffsets returns o with the request's offsets applied, leaving out subtopologies that are not in t.
func (r *Request) updatedOffsets(o taskOffsets, t *Topology) taskOffsets {
	set := func(to *[]kmsg.TaskOffset, from []kmsg.TaskOffset) {
		if from != nil {
			*to = nil
		}
		for _, in := range from {
			if s := t.subtopology(in.SubtopologyID); s != nil {
				*to = append(*to, kmsg.TaskOffset{SubtopologyID: s.ID, Partition: in.Partition, Offset: in.Offset})
			}
		}
	}
	set(&o.current, r.TaskOffsets)
	set(&o.end, r.TaskEndOffsets)
	return o
}

// memberBytes estimates the memory held for a member, excluding its tasks.
func memberBytes(m Metadata, o taskOffsets) int {
	const offsetBytes = 40
	return len(PutMember{m}.Append(nil)) + offsetBytes*(len(o.current)+len(o.end))
}
