package legacy

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/kafka/recordbatch"
)

var (
	errNotAllowed = errors.New("the client may not write to the topic")
	errNoMemory   = refuse(recordbatch.ErrMemory, "the converted messages do not fit")
)

// Produce is a Produce request of a version below ProduceVersion.
type Produce struct {
	version int16
	faults  []error
}

// Limits bounds the conversion of a request.
type Limits interface {
	// Decompressed returns how many bytes a message set of a topic may decompress to, and whether the client may write there.
	Decompressed(topic string, setBytes int) (bytesMax int64, allowed bool)
	// Keep reports whether there is memory for a converted batch.
	Keep(bytes int) bool
}

// Produce returns the body of a request of ProduceVersion with the same records. A partition whose messages cannot be converted has no
// records there, so that it is refused, and errors of a higher rank such as a missing permission still come first.
func (c *Converter) Produce(req *kmsg.ProduceRequest, limits Limits) (*Produce, []byte) {
	p := &Produce{version: req.Version}
	out := kmsg.ProduceRequest{Version: ProduceVersion, Acks: req.Acks, TimeoutMillis: req.TimeoutMillis}
	size := 16
	for _, t := range req.Topics {
		topic := kmsg.ProduceRequestTopic{Topic: t.Topic}
		for _, partition := range t.Partitions {
			var fault error
			if IsMessageSet(partition.Records) {
				partition.Records, fault = c.partition(t.Topic, partition.Records, limits)
			}
			topic.Partitions, p.faults = append(topic.Partitions, partition), append(p.faults, fault)
			size += 8 + len(partition.Records)
		}
		out.Topics, size = append(out.Topics, topic), size+6+len(t.Topic)
	}
	return p, out.AppendTo(make([]byte, 0, size))
}

func (c *Converter) partition(topic string, set []byte, limits Limits) ([]byte, error) {
	bytesMax, allowed := limits.Decompressed(topic, len(set))
	if !allowed {
		return nil, errNotAllowed
	}
	batch, err := c.Produced(set, bytesMax)
	if err == nil && !limits.Keep(len(batch)) {
		return nil, errNoMemory
	}
	return batch, err
}

// Faults returns, for each partition of the request, why it was left without records, or nil.
func (p *Produce) Faults() []error { return p.faults }

// Code returns the error code for one of the Faults.
func Code(fault error) int16 {
	if fault == errNotAllowed {
		return errcode.TopicAuthorizationFailed
	}
	return errcode.Of(fault)
}

// Response converts the body of the response to the rewritten request.
func (p *Produce) Response(body []byte) (kmsg.Response, error) {
	resp := &kmsg.ProduceResponse{Version: ProduceVersion}
	if err := resp.ReadFrom(body); err != nil {
		return nil, err
	}
	resp.Version = p.version
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			t.Partitions[i].ErrorCode = knownCode(t.Partitions[i].ErrorCode)
		}
	}
	return resp, nil
}

// knownCode replaces an error that old clients would not retry, because they do not know it.
func knownCode(code int16) int16 {
	if code == errcode.KafkaStorageError {
		return errcode.NotLeaderOrFollower
	}
	return code
}
