package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/node/auth"
)

// author identifies who requested a change, in a form that another node can authorize and audit.
type author struct {
	User string // Escaped; empty when logins are off.
	From auth.Origin
}

func authorOf(r *request) author {
	if r.session == nil {
		return author{From: originOf(r.Request)}
	}
	return author{escape.ID(r.session.User()), originOf(r.Request)}
}

func (a author) session(access *auth.Service) *auth.Session {
	if a.User == "" {
		return access.Trusted("Admin:endpoint", a.From)
	}
	return access.Assume(escape.ParseID(a.User), a.From)
}

// routedChange is a change that only one node can apply: the leader of the partitions, or the coordinator of the group.
type routedChange struct {
	By      author
	Records *kmsg.DeleteRecordsRequestTopic
	Group   *string // escaped, because JSON cannot carry arbitrary bytes
	Produce *newRecord
	Reset   *newOffsets
}

func (c routedChange) apply(ctx context.Context, v *view) (any, error) {
	switch {
	case c.Produce != nil:
		return v.appendHere(ctx, c.By, c.Produce)
	case c.Reset != nil:
		return struct{}{}, v.commitHere(ctx, c.By, c.Reset)
	case c.Records != nil:
		req := &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{*c.Records}, TimeoutMillis: changeTimeout}
		return nil, v.doHere(ctx, c.By, req)
	case c.Group != nil:
		return nil, v.doHere(ctx, c.By, &kmsg.DeleteGroupsRequest{Groups: []string{escape.ParseID(*c.Group)}})
	}
	return nil, errors.New("this release does not support this kind of change")
}

// route applies a change on the given node.
func (v *view) route(ctx context.Context, nodeID int32, c routedChange) (any, error) {
	if err := v.Disconnected(); err != nil {
		return nil, refusef(http.StatusServiceUnavailable, "%v", err)
	}
	if nodeID == v.ID {
		return c.apply(ctx, v)
	}
	return forward(ctx, v, nodeID, queryChange, c)
}

// unknownOutcome is the error of a change whose answer was lost.
func unknownOutcome(cause error) error {
	return refusef(http.StatusServiceUnavailable, "%v; the change may have been made, so check before you repeat it", cause)
}

func (v *view) doHere(ctx context.Context, by author, request kmsg.Request) error {
	response, err := v.Kafka.DoAs(ctx, by.session(v.Access), request)
	if err != nil {
		return unknownOutcome(err)
	}
	return refusal(response)
}

// do applies a change on the nodes that a Kafka client would send it to.
func (v *view) do(ctx context.Context, by author, request kmsg.Request) error {
	if !v.Clustered() {
		return v.doHere(ctx, by, request)
	}
	if err := v.Disconnected(); err != nil {
		return refusef(http.StatusServiceUnavailable, "%v", err)
	}
	switch r := request.(type) {
	case *kmsg.DeleteRecordsRequest:
		return v.deleteAtLeaders(ctx, by, r)
	case *kmsg.DeleteGroupsRequest:
		if coordinator := v.ControllerID(); coordinator != cluster.NoLeader {
			id := escape.ID(r.Groups[0])
			_, err := forward(ctx, v, coordinator, queryChange, routedChange{By: by, Group: &id})
			return err
		}
	}
	return v.doHere(ctx, by, request)
}

func (v *view) deleteAtLeaders(ctx context.Context, by author, r *kmsg.DeleteRecordsRequest) error {
	t, err := v.topicNamed(r.Topics[0].Topic)
	if err != nil {
		return err
	}
	led := map[int32][]kmsg.DeleteRecordsRequestTopicPartition{}
	for _, asked := range r.Topics[0].Partitions {
		switch p := t.Partition(asked.Partition); {
		case p == nil:
			led[v.ID] = append(led[v.ID], asked) // Let this node answer with Kafka's error for it.
		case p.Leader == cluster.NoLeader:
			return refusef(http.StatusServiceUnavailable,
				"partition %d has no leader, so nothing was deleted: start the brokers %v", asked.Partition, p.Replicas)
		default:
			led[p.Leader] = append(led[p.Leader], asked)
		}
	}

	var deleted []int32
	for leader, partitions := range led {
		records := &kmsg.DeleteRecordsRequestTopic{Topic: t.Name, Partitions: partitions}
		_, failed := forward(ctx, v, leader, queryChange, routedChange{By: by, Records: records})
		switch refused, ok := errors.AsType[*statusError](err); {
		case failed == nil:
			for _, p := range partitions {
				deleted = append(deleted, p.Partition)
			}
		case ok: // Each leader's error may name partitions that it deleted from.
			err = refusef(refused.status, "%v; %v", err, failed)
		default:
			err = failed
		}
	}
	return withDeleted(err, deleted)
}
