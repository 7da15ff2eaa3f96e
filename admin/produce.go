package admin

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/work"
)

// batchOverheadBytes is the most that Kafka's batch format adds to one record beyond partition.RecordSize.
const batchOverheadBytes = 52

// newRecord is a record on its way to the leader of its partition.
type newRecord struct {
	Shard               model.ShardID
	Key, Value, Headers []byte
}

type producedAnswer struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// produce appends one record, as a producer with acks=all and no retries would.
func produce(v *view, r *request) (any, error) {
	wish, err := wanted[struct {
		Name        string  `json:"name"`
		TopicID     string  `json:"topic_id"`
		Partition   *int32  `json:"partition"`
		Key         *string `json:"key"`
		KeyBase64   []byte  `json:"key_base64"`
		Value       *string `json:"value"`
		ValueBase64 []byte  `json:"value_base64"`
		Headers     []struct {
			Key   string `json:"key"`
			Value string `json:"value"`
		} `json:"headers"`
	}](r.body)
	if err != nil {
		return nil, err
	}
	if wish.Key != nil && wish.KeyBase64 != nil || wish.Value != nil && wish.ValueBase64 != nil {
		return nil, refusef(http.StatusBadRequest, "give a key or a value as text or as base64, not as both")
	}
	t, err := v.topicShown(wish.Name, wish.TopicID)
	if err != nil {
		return nil, err
	}
	out := newRecord{Key: textOr(wish.Key, wish.KeyBase64), Value: textOr(wish.Value, wish.ValueBase64)}
	if len(wish.Headers) > 0 {
		out.Headers = binary.AppendVarint(nil, int64(len(wish.Headers)))
	}
	for _, h := range wish.Headers {
		for _, text := range []string{h.Key, h.Value} {
			out.Headers = append(binary.AppendVarint(out.Headers, int64(len(text))), text...)
		}
	}
	out.Shard = model.ShardID{Topic: t.ID, Partition: partitionFor(t, wish.Partition, out.Key)}
	assigned := t.Partition(out.Shard.Partition)
	switch {
	case assigned == nil:
		return nil, refusef(http.StatusNotFound, "topic %q has no partition %d", t.Name, out.Shard.Partition)
	case assigned.Leader == cluster.NoLeader:
		return nil, refusef(http.StatusServiceUnavailable,
			"partition %d has no leader: start the brokers %v", out.Shard.Partition, assigned.Replicas)
	}
	return v.route(r.Context(), assigned.Leader, routedChange{By: authorOf(r), Produce: &out})
}

func textOr(text *string, raw []byte) []byte {
	if text == nil {
		return raw
	}
	return append([]byte{}, *text...)
}

// partitionFor returns the chosen partition, the one that Kafka's Java client picks for the key, or a random one if there is no
// key.
func partitionFor(t *cluster.Topic, chosen *int32, key []byte) int32 {
	switch {
	case chosen != nil:
		return *chosen
	case key == nil:
		return rand.Int32N(int32(len(t.Partitions)))
	}
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic(t.Name).Partition(&kgo.Record{Key: key}, len(t.Partitions)))
}

// appendHere checks a record as Produce does, and appends it to a partition that this node leads.
func (v *view) appendHere(ctx context.Context, by author, n *newRecord) (any, error) {
	session, lookup := by.session(v.Access), v.Lookup()
	r := model.Record{TimestampDelta: time.Now().UnixMilli(), Key: n.Key, Value: n.Value, Headers: n.Headers}
	p, err := lookup.Partition(node.TopicRef{Session: session, Operation: acl.Write, ID: n.Shard.Topic, ByID: true}, n.Shard.Partition)
	if err == nil && p.UnderMinISR {
		err = node.ErrUnderMinISR
	}
	if err != nil {
		return nil, refusef(http.StatusServiceUnavailable, "nothing was written to partition %d: %v", n.Shard.Partition, err)
	}
	switch err := v.CheckWritable(p.Topic); {
	case err != nil:
		return nil, refusef(http.StatusBadRequest, "%v", err)
	case p.Config.CleanupCompact && n.Key == nil:
		return nil, refusef(http.StatusBadRequest, "topic %q is compacted, so a record needs a key", p.Topic.Name)
	case partition.RecordSize(&r)+batchOverheadBytes > p.Config.MessageBytesMax:
		return nil, refusef(http.StatusBadRequest, "the record is larger than the topic's max.message.bytes, %d", p.Config.MessageBytesMax)
	}
	response, err := v.appendOnce(ctx, n.Shard, &r)
	switch {
	case err != nil:
		session.AuditChange("Produce", acl.Topic, p.Topic.Name, fmt.Sprintf("partition %d (not confirmed)", n.Shard.Partition))
		return nil, refusef(http.StatusServiceUnavailable,
			"the record was not confirmed, but may be in partition %d: check before you repeat it (%v)", n.Shard.Partition, err)
	case response.Full:
		return nil, refusef(http.StatusServiceUnavailable,
			"nothing was written: the disk of partition %d is full or has failed", n.Shard.Partition)
	}
	session.AuditChange("Produce", acl.Topic, p.Topic.Name, fmt.Sprintf("partition %d offset %d", n.Shard.Partition, response.Offset))
	return producedAnswer{n.Shard.Partition, response.Offset}, nil
}

// appendOnce appends a record without retries, which could store it twice because it has no producer id. Since there are no
// retries, the record needs no fencing by the version of the cluster state either.
func (v *view) appendOnce(ctx context.Context, id model.ShardID, r *model.Record) (partition.AppendResponse, error) {
	type outcome struct {
		response partition.AppendResponse
		err      error
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout*time.Millisecond)
	defer cancel()
	loop, done := work.NewSerial(), make(chan outcome, 1)
	defer loop.Close()
	q := partition.AppendRequest{
		Shard: id, Version: math.MaxUint64, Producer: partition.Producer{ID: -1}, Records: partition.AppendRecord(nil, r),
	}
	loop.Post(func() {
		partition.AppendCall.Call(v.RPC, loop, v.RPC.Leader(id), q, func(response partition.AppendResponse, err error) {
			done <- outcome{response, err}
		})
	})
	select {
	case o := <-done:
		return o.response, o.err
	case <-ctx.Done():
		return partition.AppendResponse{}, ctx.Err()
	}
}
