package legacy

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
)

// Oversize is a first message that exceeds the limit of a converted response, and so is its only one.
type Oversize struct {
	Topic     string
	Partition int32
	Message   []byte
	Record    model.Record // Its offset, key and value. They share the bytes of Message.

	// Before and After are the response's body around the field that holds Message and its length.
	Before, After []byte
}

// SplitOversize encodes a response around its only message, which it takes out of resp. It returns false, and changes nothing, if the
// message was compressed for its consumer.
func SplitOversize(resp *kmsg.FetchResponse) (o Oversize, ok bool) {
	const lengthBytes = 4
	hasRecords := func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 }
	i := slices.IndexFunc(resp.Topics, func(t kmsg.FetchResponseTopic) bool { return slices.ContainsFunc(t.Partitions, hasRecords) })
	topic := resp.Topics[i]
	j := slices.IndexFunc(topic.Partitions, hasRecords)
	p := &topic.Partitions[j]

	var m message
	if _, err := m.parse(p.RecordBatches); err != nil || m.codec() != model.CodecNone {
		return o, false
	}
	o = Oversize{Topic: topic.Topic, Partition: p.Partition, Message: p.RecordBatches,
		Record: model.Record{Offset: m.Offset, Key: m.Key, Value: m.Value}}
	p.RecordBatches = nil

	// In these versions nothing follows the last partition's messages, and counts have a fixed size.
	topic.Partitions = topic.Partitions[:j+1]
	leading := kmsg.FetchResponse{Version: resp.Version, Topics: append(resp.Topics[:i:i], topic)}
	end := len(leading.AppendTo(nil))
	body := resp.AppendTo(nil)
	o.Before, o.After = body[:end-lengthBytes], body[end:]
	return o, true
}
