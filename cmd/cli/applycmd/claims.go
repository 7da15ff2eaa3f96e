package applycmd

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
)

// readClaims reads the topic of the claims to its end, or fails: a claim that was released further on must not delete anything.
func readClaims(ctx context.Context, s *remote.Session) ([]strimzi.Claim, error) {
	const topic = strimzi.ClaimsTopic
	found, err := topicMetadata(ctx, s, []string{topic})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	var bounds [2]int64
	for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){s.ListStartOffsets, s.ListEndOffsets} {
		offsets, err := list(ctx, topic)
		offset, ok := offsets.Lookup(topic, 0)
		if err = cmp.Or(err, offsets.Error()); err != nil || !ok {
			return nil, cmp.Or(err, error(kerr.LeaderNotAvailable))
		}
		bounds[i] = offset.Offset
	}
	next, end := bounds[0], bounds[1]
	s.Raw.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})
	defer s.Raw.RemoveConsumePartitions(map[string][]int32{topic: {0}})
	var log strimzi.ClaimLog
	for next < end {
		bounded, cancel := context.WithTimeout(ctx, s.Timeout)
		fetches := s.Raw.PollFetches(bounded)
		cancel()
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for record := range fetches.RecordsAll() {
			log.Add(record.Key, record.Value)
			next = record.Offset + 1
		}
	}
	return log.Claims(), nil
}

// writeClaims appends to the topic of the claims, and creates it if necessary.
func writeClaims(ctx context.Context, s *remote.Session, claims []strimzi.Claim) error {
	ctx, cancel := s.Traffic.WithTimeout(ctx, s.Timeout)
	defer cancel()
	found, err := topicMetadata(ctx, s, []string{strimzi.ClaimsTopic})
	if err == nil && len(found) == 0 {
		err = createClaimsTopic(ctx, s)
	}
	if err != nil {
		return err
	}
	var records []*kgo.Record
	for _, claim := range claims {
		key, value := claim.Record()
		records = append(records, &kgo.Record{Topic: strimzi.ClaimsTopic, Key: key, Value: value})
	}
	return s.Raw.ProduceSync(ctx, records...).FirstErr()
}

func createClaimsTopic(ctx context.Context, s *remote.Session) error {
	cluster, err := s.Brokers(ctx)
	if err != nil {
		return err
	}
	configs := map[string]*string{"cleanup.policy": new("compact"), "segment.bytes": new("16777216")}
	created, err := s.CreateTopic(ctx, 1, int16(min(3, len(cluster.Brokers))), configs, strimzi.ClaimsTopic)
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		awaitTopics(ctx, s, []string{strimzi.ClaimsTopic})
		return nil
	}
	return remote.WithMessage(err, created.ErrMessage)
}
