package cli

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/meta/config"
)

// warnOfDeadLetterTopic warns if a change to a group's configs names a topic that cannot accept dead letters. The broker allows
// such a name, since the topic may be set up later.
func warnOfDeadLetterTopic(ctx context.Context, a *base.App, s *remote.Session, change *kmsg.IncrementalAlterConfigsRequestResource) {
	for _, c := range change.Configs {
		name := strings.TrimSpace(base.Deref(c.Value))
		if change.ResourceType != kmsg.ConfigResourceTypeGroupConfig || c.Name != config.DeadLetterTopic || name == "" {
			continue
		}
		if err := deadLetterTarget(ctx, s, name).Check(); err != nil {
			escape.Fprintf(a.Err, "millrace: dead letters of group %s will wait: %s\n", escape.Label(change.ResourceName), err.Error())
		}
	}
}

// deadLetterTarget collects the configs that decide whether a topic accepts dead letters. Configs that the user may not read
// are assumed to be correct.
func deadLetterTarget(ctx context.Context, s *remote.Session, name string) config.DeadLetterTarget {
	target := config.DeadLetterTarget{Name: name}
	if brokers, err := s.ListBrokers(ctx); err == nil && len(brokers) > 0 {
		target.Prefix, _ = configValue(ctx, s, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(brokers[0].NodeID)), config.DeadLetterPrefix)
	}
	consents, err := configValue(ctx, s, kmsg.ConfigResourceTypeTopic, name, config.TakesDeadLetters)
	target.Exists, target.Consents = !errors.Is(err, kerr.UnknownTopicOrPartition), err != nil || strings.EqualFold(consents, "true")
	policy, _ := configValue(ctx, s, kmsg.ConfigResourceTypeTopic, name, "cleanup.policy")
	target.Compacted = strings.Contains(policy, "compact")
	return target
}
