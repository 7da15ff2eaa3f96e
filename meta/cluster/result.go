package cluster

import (
	"encoding/binary"

	"millrace/internal/fields"
)

func appendOutcomes(dst []byte, outcomes []Outcome) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(outcomes)))
	for _, o := range outcomes {
		dst = appendOutcome(dst, o)
	}
	return dst
}

// each applies the items of a command and returns their outcomes as its result.
func each[T any](items []T, apply func(T) Outcome) []byte {
	return appendList(nil, items, func(dst []byte, item T) []byte { return appendOutcome(dst, apply(item)) })
}

func parseOutcomes(src []byte) ([]Outcome, error) {
	r := &reader{fields.New(src)}
	outcomes := make([]Outcome, r.Count(1))
	for i := range outcomes {
		outcomes[i] = r.outcome()
	}
	return outcomes, r.End()
}

// appendCreateTopicResults includes each whole topic, since it may be gone from the image by the time the proposer looks.
func appendCreateTopicResults(dst []byte, results []CreateTopicResult) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(results)))
	for _, result := range results {
		dst = appendOutcome(dst, result.Outcome)
		if !result.Failed() {
			dst = appendTopic(dst, result.Topic)
		}
	}
	return dst
}

func parseCreateTopicResults(src []byte) ([]CreateTopicResult, error) {
	r := &reader{fields.New(src)}
	results := make([]CreateTopicResult, r.Count(1))
	for i := range results {
		results[i].Outcome = r.outcome()
		if !results[i].Failed() {
			results[i].Topic = r.topic(PartitionsMax)
		}
	}
	return results, r.End()
}

func (o RegisterBrokerResult) append(dst []byte) []byte {
	dst = appendOutcome(dst, o.Outcome)
	return binary.AppendVarint(dst, o.Epoch)
}

func (o AllocateProducerIDsResult) append(dst []byte) []byte {
	dst = appendOutcome(dst, o.Outcome)
	return binary.AppendVarint(dst, o.First)
}

func (o RaiseLeaderEpochsResult) append(dst []byte) []byte {
	dst = appendOutcome(dst, o.Outcome)
	return binary.AppendVarint(dst, o.Partitions)
}

// parseNumber reads a result that is an outcome and a number.
func parseNumber(src []byte) (Outcome, int64, error) {
	r := &reader{fields.New(src)}
	o := r.outcome()
	number := r.Varint()
	return o, number, r.End()
}
