package applycmd

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
	"millrace/internal/sleep"
)

// A request costs the cluster about as much for one topic as for a hundred. These limits keep it well within --timeout, and below the
// 10,000 records that Apache Kafka writes for one request.
const (
	batchTopicsMax     = 100
	batchPartitionsMax = 1000
	// partitionsAssumed is what a new topic counts for if it leaves the number to the brokers.
	partitionsAssumed = 50
)

// batches splits changes into runs that are sent together: one change, or several that do the same to topics.
func batches(changes []strimzi.Change, cluster *strimzi.Cluster) iter.Seq[[]strimzi.Change] {
	return func(yield func([]strimzi.Change) bool) {
		start, partitions := 0, 0
		for i, c := range changes {
			size := partitionsOf(c, cluster)
			first := changes[start]
			alike := joinsOthers(c) && joinsOthers(first) && c.Action == first.Action
			if i > start && (!alike || i-start == batchTopicsMax || partitions+size > batchPartitionsMax) {
				if !yield(changes[start:i]) {
					return
				}
				start, partitions = i, 0
			}
			partitions += size
		}
		if len(changes) > 0 {
			yield(changes[start:])
		}
	}
}

// joinsOthers keeps a topic alone if it gets more partitions, which cannot be undone and so must not follow a failure.
func joinsOthers(c strimzi.Change) bool { return c.Kind == strimzi.Topic && !grows(c) }

func grows(c strimzi.Change) bool { return len(stepsOf(c, strimzi.Partitions, strimzi.Alter)) > 0 }

func partitionsOf(c strimzi.Change, cluster *strimzi.Cluster) int {
	items := cluster.Resources[c.ID]
	if c.Action == strimzi.Add {
		items = c.Declared.Items
	}
	if n := items.Count(strimzi.Partitions); n > 0 {
		return int(n)
	}
	return partitionsAssumed
}

// outcomes holds what has become of the changes of a batch, by name. A change that is missing has no answer.
type outcomes map[string]error

// of returns the error of each change. failure is that of the whole request.
func (o outcomes) of(batch []strimzi.Change, failure error) []error {
	errs := make([]error, len(batch))
	for i, c := range batch {
		var answered bool
		if errs[i], answered = o[c.Name]; !answered {
			errs[i] = cmp.Or(failure, errors.New("the broker's response has left it out"))
		}
	}
	return errs
}

func refusal(code int16, message *string) error {
	return remote.WithMessage(kerr.ErrorForCode(code), base.Deref(message))
}

// untilAnswered returns the context of a request that changes topics. An earlier interrupt keeps it from being sent, and a later one
// waits for the answer, so that all changes are listed.
func untilAnswered(ctx context.Context, validateOnly bool) context.Context {
	if validateOnly || ctx.Err() != nil {
		return ctx
	}
	return context.WithoutCancel(ctx)
}

func (r *applier) createTopics(ctx context.Context, batch []strimzi.Change, validateOnly bool) []error {
	req := kmsg.CreateTopicsRequest{TimeoutMillis: r.session.BrokerTimeout(), ValidateOnly: validateOnly}
	for _, c := range batch {
		items := c.Declared.Items
		topic := kmsg.CreateTopicsRequestTopic{
			Topic: c.Name, NumPartitions: items.Count(strimzi.Partitions), ReplicationFactor: int16(items.Count(strimzi.Replicas)),
		}
		for _, step := range stepsOf(c, strimzi.Config, strimzi.Add) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: step.Item.Name, Value: &step.New})
		}
		req.Topics = append(req.Topics, topic)
	}

	answers := outcomes{}
	resp, err := req.RequestWith(untilAnswered(ctx, validateOnly), r.session.Raw)
	if err != nil {
		return answers.of(batch, err)
	}

	var created []string
	for _, t := range resp.Topics {
		answers[t.Topic] = refusal(t.ErrorCode, t.ErrorMessage)
		if t.ErrorCode == 0 && !validateOnly {
			r.cluster.TopicIDs[t.Topic] = optionalTopicID(t.TopicID)
			created = append(created, t.Topic)
		}
	}
	awaitTopics(context.WithoutCancel(ctx), r.session, created)

	// Nearly full nodes refuse a request as a whole, although its topics may fit one by one.
	for _, c := range batch {
		if len(batch) > 1 && errors.Is(answers[c.Name], kerr.PolicyViolation) {
			answers[c.Name] = r.createTopics(ctx, []strimzi.Change{c}, validateOnly)[0]
		}
	}
	return answers.of(batch, nil)
}

// awaitTopics waits up to the timeout until a broker lists new topics. Apache Kafka answers before its brokers know of them. Without
// the wait they fall seconds behind, so that the claims cannot be written, and the next run does not find the topics.
func awaitTopics(ctx context.Context, s *remote.Session, names []string) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	for len(names) > 0 {
		found, err := topicMetadata(ctx, s, names)
		if err != nil || len(found) == len(names) || !sleep.For(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// changeTopics adds partitions to a topic only if its configs have been accepted.
func (r *applier) changeTopics(ctx context.Context, batch []strimzi.Change, validateOnly bool) []error {
	errs := r.changeConfigs(ctx, batch, validateOnly)
	grow := r.session.UpdatePartitions
	if validateOnly {
		grow = r.session.ValidateUpdatePartitions
	}
	for i, c := range batch {
		if errs[i] == nil && grows(c) {
			grown, err := grow(untilAnswered(ctx, validateOnly), int(c.Declared.Items.Count(strimzi.Partitions)), c.Name)
			errs[i] = cmp.Or(err, remote.WithMessage(grown[c.Name].Err, grown[c.Name].ErrMessage))
		}
	}
	return errs
}

func (r *applier) changeConfigs(ctx context.Context, batch []strimzi.Change, validateOnly bool) []error {
	answers := outcomes{}
	req := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
	for _, c := range batch {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.Name}
		for _, step := range stepsOf(c, strimzi.Config, strimzi.Add, strimzi.Alter, strimzi.Remove) {
			config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: step.Item.Name, Op: kmsg.IncrementalAlterConfigOpDelete}
			if step.Action != strimzi.Remove {
				config.Op = kmsg.IncrementalAlterConfigOpSet
				config.Value = &step.New
			}
			resource.Configs = append(resource.Configs, config)
		}
		if len(resource.Configs) == 0 {
			answers[c.Name] = nil
		} else {
			req.Resources = append(req.Resources, resource)
		}
	}
	if len(req.Resources) == 0 {
		return answers.of(batch, nil)
	}

	resp, err := req.RequestWith(untilAnswered(ctx, validateOnly), r.session.Raw)
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		resource := resp.Resources[i]
		answers[resource.ResourceName] = refusal(resource.ErrorCode, resource.ErrorMessage)
	}
	return answers.of(batch, err)
}

// deleteTopics deletes by ID where the cluster has IDs, so it spares a topic that has taken the name since the plan was made.
func (r *applier) deleteTopics(ctx context.Context, batch []strimzi.Change) []error {
	answers := outcomes{}
	var names []string
	for _, c := range batch {
		names = append(names, c.Name)
	}
	found, err := topicMetadata(ctx, r.session, names)
	if err != nil {
		return answers.of(batch, err)
	}

	req := kmsg.DeleteTopicsRequest{TimeoutMillis: r.session.BrokerTimeout()}
	nameOf := map[[16]byte]string{}
	for _, name := range names {
		at := slices.IndexFunc(found, func(t kmsg.MetadataResponseTopic) bool { return base.Deref(t.Topic) == name })
		if at < 0 {
			answers[name] = nil
			continue
		}

		topic := kmsg.DeleteTopicsRequestTopic{TopicID: found[at].TopicID}
		if id := optionalTopicID(topic.TopicID); id != r.cluster.TopicIDs[name] {
			answers[name] = errors.New("somebody has just created it again")
			continue
		} else if id == "" {
			topic.Topic = &name
		}
		nameOf[topic.TopicID] = name
		req.TopicNames = append(req.TopicNames, name)
		req.Topics = append(req.Topics, topic)
	}
	if len(req.Topics) == 0 {
		return answers.of(batch, nil)
	}

	resp, err := req.RequestWith(untilAnswered(ctx, false), r.session.Raw)
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		t := resp.Topics[i]
		answers[cmp.Or(base.Deref(t.Topic), nameOf[t.TopicID])] = remote.Refusal(t.ErrorCode, t.ErrorMessage)
	}
	return answers.of(batch, err)
}
