package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/escape"
	"millrace/meta/cluster"
)

// routedChange is a deletion that only one node can do: the leader of the partitions, or the coordinator of the group.
type routedChange struct {
	Records *kmsg.DeleteRecordsRequestTopic
	Group   *string // escaped, because JSON cannot carry arbitrary bytes
}

func (c routedChange) apply(ctx context.Context, v *view) error {
	switch {
	case c.Records != nil:
		return v.doHere(ctx, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{*c.Records}, TimeoutMillis: changeTimeout})
	case c.Group != nil:
		return v.doHere(ctx, &kmsg.DeleteGroupsRequest{Groups: []string{escape.ParseID(*c.Group)}})
	}
	return errors.New("this release does not know the change")
}

func (v *view) doHere(ctx context.Context, request kmsg.Request) error {
	response, err := v.Kafka.Do(ctx, request)
	if err != nil {
		return fmt.Errorf("the broker did not answer: %w", err)
	}
	return refusal(response)
}

// do carries out a change at the nodes that a client would send it to.
func (v *view) do(ctx context.Context, request kmsg.Request) error {
	if !v.Clustered() {
		return v.doHere(ctx, request)
	}
	if err := v.Disconnected(); err != nil {
		return refusef(http.StatusServiceUnavailable, "%v", err)
	}
	switch r := request.(type) {
	case *kmsg.DeleteRecordsRequest:
		return v.deleteAtLeaders(ctx, r)
	case *kmsg.DeleteGroupsRequest:
		if coordinator := v.ControllerID(); coordinator != cluster.NoLeader {
			id := escape.ID(r.Groups[0])
			_, err := v.forward(ctx, coordinator, queryChange, routedChange{Group: &id})
			return err
		}
	}
	return v.doHere(ctx, request)
}

func (v *view) deleteAtLeaders(ctx context.Context, r *kmsg.DeleteRecordsRequest) error {
	t, err := v.topicNamed(r.Topics[0].Topic)
	if err != nil {
		return err
	}
	led := map[int32][]kmsg.DeleteRecordsRequestTopicPartition{}
	for _, asked := range r.Topics[0].Partitions {
		switch p := t.Partition(asked.Partition); {
		case p == nil:
			led[v.ID] = append(led[v.ID], asked) // for the protocol's error
		case p.Leader == cluster.NoLeader:
			return refusef(http.StatusServiceUnavailable, "partition %d has no leader, so nothing was deleted: start the brokers %v", asked.Partition, p.Replicas)
		default:
			led[p.Leader] = append(led[p.Leader], asked)
		}
	}
	for leader, partitions := range led {
		_, failed := v.forward(ctx, leader, queryChange, routedChange{Records: &kmsg.DeleteRecordsRequestTopic{Topic: t.Name, Partitions: partitions}})
		err = cmp.Or(err, failed)
	}
	return err
}
