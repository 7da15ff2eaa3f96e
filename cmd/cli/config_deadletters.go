package cli

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
	"millrace/meta/config"
)

// warnOfDeadLetterTopic warns if a change to a group's configs names a topic that cannot accept dead letters. The broker allows
// such a name, since the topic may be set up later.
func (a *App) warnOfDeadLetterTopic(ctx context.Context, s *session, change *kmsg.IncrementalAlterConfigsRequestResource) {
	for _, c := range change.Configs {
		name := strings.TrimSpace(deref(c.Value))
		if change.ResourceType != kmsg.ConfigResourceTypeGroupConfig || c.Name != config.DeadLetterTopic || name == "" {
			continue
		}
		if err := s.deadLetterTarget(ctx, name).Check(); err != nil {
			escape.Fprintf(a.Err, "millrace: dead letters of group %s will wait: %s\n", escape.Label(change.ResourceName), err.Error())
		}
	}
}

// deadLetterTarget collects the configs that decide whether a topic accepts dead letters. Configs that the user may not read
// are assumed to be correct.
func (s *session) deadLetterTarget(ctx context.Context, name string) config.DeadLetterTarget {
	target := config.DeadLetterTarget{Name: name}
	if brokers, err := s.ListBrokers(ctx); err == nil && len(brokers) > 0 {
		target.Prefix, _ = s.configValue(ctx, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(brokers[0].NodeID)), config.DeadLetterPrefix)
	}
	consents, err := s.configValue(ctx, kmsg.ConfigResourceTypeTopic, name, config.TakesDeadLetters)
	target.Exists, target.Consents = !errors.Is(err, kerr.UnknownTopicOrPartition), err != nil || strings.EqualFold(consents, "true")
	policy, _ := s.configValue(ctx, kmsg.ConfigResourceTypeTopic, name, "cleanup.policy")
	target.Compacted = strings.Contains(policy, "compact")
	return target
}
