package cluster

import (
	"cmp"
	"fmt"
	"maps"
)

// apply replaces the configs of each resource on its own, so a refusal does not undo the others.
func (c AlterConfigs) apply(t *transaction) []byte {
	outcomes := make([]Outcome, len(c.Resources))
	for i := range c.Resources {
		r := &c.Resources[i]
		switch r.Kind {
		case TopicResource:
			outcomes[i] = t.alterTopic(r)
		case BrokerResource:
			outcomes[i] = t.alterBroker(r)
		case GroupResource:
			outcomes[i] = t.alterGroup(r)
		default:
			outcomes[i] = Outcome{ErrInvalidRequest, fmt.Sprintf("resource kind %d is unknown", r.Kind)}
		}
	}

	// A lower min.insync.replicas may let a high watermark advance, which ends the partition's ELR.
	t.normalizeAll() //rule: ELR follows min.insync
	return appendOutcomes(nil, outcomes)
}

// versionAfter returns the next version of a resource's configs. In a cluster it can be compared with broker epochs.
func (t *transaction) versionAfter(version uint64) uint64 {
	if !t.next.clustered {
		return version + 1
	}
	return max(version+1, t.next.Version)
}

// alterTopic replaces all configs of a topic, unless they have changed since the version that the proposer read. It refuses to
// change what a mirror copies, to claim another topic's MQTT filter, or to lose tiered records unconfirmed. Switching tiering off
// resets the topic's tiers.
func (t *transaction) alterTopic(r *ResourceConfigs) Outcome {
	topic := t.topicByName(r.Name)
	switch {
	case topic == nil:
		return Outcome{ErrUnknownTopic, fmt.Sprintf("there is no topic %q", r.Name)}
	case topic.ConfigVersion != r.Version:
		return Outcome{ErrConflict, fmt.Sprintf("configs of topic %q changed meanwhile", r.Name)}
	case maps.Equal(topic.Configs, r.Configs):
		return Outcome{}
	}

	if o := cmp.Or(topic.CheckMirrorConfigs(r.Configs), t.checkClaims(r.Name, r.Configs)); o.Failed() {
		return o
	}
	if o := t.alterTiering(topic, r.Configs); o.Failed() {
		return o
	}

	changed := *topic
	changed.Configs = r.Configs
	changed.ConfigVersion = t.versionAfter(topic.ConfigVersion)
	// A promoted mirror topic no longer needs to know which configs came from its source (inherited.go).
	t.forgetCopied(&changed)
	t.put(&changed)
	return Outcome{}
}

// alterBroker replaces all dynamic configs of a broker, or the cluster-wide ones, unless they have changed since the version that
// the proposer read.
func (t *transaction) alterBroker(r *ResourceConfigs) Outcome {
	current := t.next.BrokerConfigs(r.Broker)
	switch {
	case r.Broker != AllBrokers && t.next.Broker(r.Broker) == nil:
		return Outcome{ErrUnknownBroker, fmt.Sprintf("there is no broker %d", r.Broker)}
	case current.Version != r.Version:
		return Outcome{ErrConflict, fmt.Sprintf("configs of broker %d changed meanwhile", r.Broker)}
	case maps.Equal(current.Configs, r.Configs):
		return Outcome{}
	}

	// Keep the resource even if it is now empty, since its version must not start over.
	all := maps.Clone(t.next.brokerConfigs)
	if all == nil {
		all = map[int32]*ConfigResource{}
	}
	all[r.Broker] = &ConfigResource{Configs: r.Configs, Version: t.versionAfter(current.Version)}
	t.next.brokerConfigs = all
	t.delta.BrokerConfigs = true
	return Outcome{}
}

// groupConfigsMax limits the number of groups with configs, since a client can set configs for any group name.
const groupConfigsMax = 100_000

// alterGroup replaces all configs of a group, which need not exist, unless they have changed since the version that the proposer
// read. A group without configs has no entry, and so version 0.
func (t *transaction) alterGroup(r *ResourceConfigs) Outcome {
	current := t.next.GroupConfigs(r.Name)
	switch {
	case r.Name == "":
		return Outcome{ErrInvalidRequest, "the group name must not be empty"}
	case current.Version != r.Version:
		return Outcome{ErrConflict, fmt.Sprintf("configs of group %q changed meanwhile", r.Name)}
	case maps.Equal(current.Configs, r.Configs):
		return Outcome{}
	case current.Version == 0 && len(t.next.groupConfigs) >= groupConfigsMax:
		return Outcome{ErrInvalidRequest, fmt.Sprintf("%d groups have configs, which is the limit", groupConfigsMax)}
	}

	all := maps.Clone(t.next.groupConfigs)
	if all == nil {
		all = map[string]*ConfigResource{}
	}
	if len(r.Configs) == 0 {
		delete(all, r.Name)
	} else {
		// Use the image's version, which never repeats, even if the group's configs are deleted and set again.
		all[r.Name] = &ConfigResource{Configs: r.Configs, Version: t.next.Version}
	}
	t.next.groupConfigs = all
	t.delta.GroupConfigs = true
	return Outcome{}
}
