package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/auth"
)

// This file holds the code that AlterConfigs and IncrementalAlterConfigs share. Each resource is validated, its new configs are
// computed from its current ones, and all are proposed in one Raft command. A resource that was changed concurrently is
// computed and proposed again.

const (
	alterAttempts = 10
	alterTimeout  = 30 * time.Second
)

// alteration is the change of one resource.
type alteration struct {
	kind kmsg.ConfigResourceType
	name string
	// compute returns the complete, validated set of new configs. It may run more than once.
	compute func(scope config.Scope, current map[string]string) (map[string]string, error)
	ops     []config.Op // The operations that compute applies; nil if it replaces all configs.
	by      *auth.Session

	code    int16
	message string
}

func (a *alteration) refuse(code int16, format string, args ...any) {
	a.code, a.message = code, fmt.Sprintf(format, args...)
}

// configOwner returns the ACL resource that controls access to a set of configs.
func configOwner(kind kmsg.ConfigResourceType, name string) (acl.Resource, string) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return acl.Topic, name
	case kmsg.ConfigResourceTypeGroupConfig:
		return acl.Group, name
	}
	return acl.Cluster, acl.ClusterName
}

// alterConfigsOf applies the alterations that the client is authorized to make, and records the result in each.
func (s *Service) alterConfigsOf(r *call.Request, list []*alteration, validateOnly bool) {
	var allowed []*alteration
	for _, a := range list {
		if resource, name := configOwner(a.kind, a.name); r.May(resource, name) {
			a.by, allowed = r.Session, append(allowed, a)
		} else {
			a.code, a.message = r.Denial(resource)
		}
	}
	s.applyAlterations(r.Ctx, allowed, validateOnly)
	if !validateOnly && slices.ContainsFunc(allowed, s.changedThisBroker) && s.node.Control != nil {
		// A broker that is cordoned must get no partition after the response, rather than after its next heartbeat.
		ctx, cancel := context.WithTimeout(r.Ctx, alterTimeout)
		defer cancel()
		s.node.Control.ReportTraits(ctx)
	}
	if validateOnly || r.Session == nil {
		return
	}
	for _, a := range allowed {
		var names []string // without the values, which may be secret
		for _, op := range a.ops {
			if a.kind == kmsg.ConfigResourceTypeBrokerLogger {
				op.Name = "logger " + op.Name + "=" + op.Value
			}
			names = append(names, op.Name)
		}
		resource, _ := configOwner(a.kind, a.name)
		r.Audit(a.code, resource, a.name, fmt.Sprintf("%.1000s", strings.Join(names, ",")))
	}
}

func (s *Service) changedThisBroker(a *alteration) bool {
	return a.kind == kmsg.ConfigResourceTypeBroker && a.code == errcode.None && s.checkBrokerName(a.name) == ""
}

func (s *Service) applyAlterations(ctx context.Context, list []*alteration, validateOnly bool) {
	refuseRepeatedResources(list)
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	due := slices.DeleteFunc(slices.Clone(list), func(a *alteration) bool { return s.alterLoggers(a, validateOnly) })
	for range alterAttempts {
		image := s.node.Image()
		var command cluster.AlterConfigs
		var proposed []*alteration
		for _, a := range due {
			if a.code != errcode.None {
				continue
			}
			if resource, ok := s.alteredResource(image, a); ok {
				command.Resources = append(command.Resources, resource)
				proposed = append(proposed, a)
			}
		}
		if validateOnly || len(proposed) == 0 {
			return
		}
		outcomes, err := s.node.Controller.AlterConfigs(ctx, command)
		s.node.Dirs.SyncConfigChanges() // The client may next write records that the old configs would delete.
		due = nil
		for i, a := range proposed {
			switch {
			case err != nil:
				code, message := failure(err)
				a.refuse(code, "%s", *message)
			case outcomes[i].Code == cluster.ErrConflict:
				due = append(due, a)
			case outcomes[i].Failed():
				a.refuse(errcode.OfOutcome(outcomes[i].Code), "%s", outcomes[i].Message)
			}
		}
	}
	for _, a := range due {
		a.refuse(errcode.RequestTimedOut, "the configs kept being changed concurrently: retry")
	}
}

func refuseRepeatedResources(list []*alteration) {
	type resourceName struct {
		kind kmsg.ConfigResourceType
		name string
	}
	counts := make(map[resourceName]int, len(list))
	for _, a := range list {
		counts[resourceName{a.kind, a.name}]++
	}
	for _, a := range list {
		if counts[resourceName{a.kind, a.name}] > 1 {
			a.refuse(errcode.InvalidRequest, "each resource must appear at most once")
		}
	}
}

// currentResource looks up the resource that a names. If there is none, it records the error in a and returns false.
func (s *Service) currentResource(image *cluster.Image, a *alteration) (out cluster.ResourceConfigs, scope config.Scope, ok bool) {
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		if a.name == "" {
			a.refuse(errcode.InvalidRequest, "the topic name is empty: defaults for all topics cannot be changed this way")
			return out, scope, false
		}
		if err := cluster.CheckTopicName(a.name); err != nil {
			a.refuse(errcode.InvalidTopic, "%v", err)
			return out, scope, false
		}
		t := image.TopicByName([]byte(a.name))
		if t == nil {
			a.refuse(errcode.UnknownTopicOrPartition, "there is no topic %q", a.name)
			return out, scope, false
		}
		out = cluster.ResourceConfigs{Kind: cluster.TopicResource, Name: a.name, Version: t.ConfigVersion, Configs: t.Configs}
		return out, config.ScopeTopic, true
	case kmsg.ConfigResourceTypeBroker:
		broker := cluster.AllBrokers
		if id, ok := s.otherBroker(image, a.name); ok {
			broker = id
		} else if a.name != "" {
			if message := s.checkBrokerName(a.name); message != "" {
				a.refuse(errcode.InvalidRequest, "%s", message)
				return out, scope, false
			}
			broker = s.node.ID
		}
		resource := image.BrokerConfigs(broker)
		out = cluster.ResourceConfigs{Kind: cluster.BrokerResource, Broker: broker, Version: resource.Version, Configs: resource.Configs}
		return out, config.ScopeBroker, true
	case kmsg.ConfigResourceTypeGroupConfig:
		if a.name == "" {
			a.refuse(errcode.InvalidRequest,
				"the group name is empty: name a group, or change the defaults with the broker's group.consumer.* settings")
			return out, scope, false
		}
		resource := image.GroupConfigs(a.name)
		out = cluster.ResourceConfigs{Kind: cluster.GroupResource, Name: a.name, Version: resource.Version, Configs: resource.Configs}
		return out, config.ScopeGroup, true
	default:
		a.refuse(errcode.InvalidRequest, "configs of resource type %d are not supported", a.kind)
		return out, scope, false
	}
}

// alteredResource computes a resource's new configs. If the change is refused, it records the error in a and returns false.
func (s *Service) alteredResource(image *cluster.Image, a *alteration) (cluster.ResourceConfigs, bool) {
	out, scope, ok := s.currentResource(image, a)
	if !ok {
		return out, false
	}
	current := out.Configs
	configs, err := s.computed(image, a, scope, current)
	if err == nil {
		config.Supersede(current, configs, a.ops)
	}
	if err == nil && startsFilling(current, configs) {
		err = node.CheckOffsetsTopic(image)
	}
	if err == nil && scope == config.ScopeTopic {
		err = cmp.Or(node.CheckClaims(a.name, configs), s.node.Settings().CheckTopic(configs))
	}
	if err == nil && scope == config.ScopeGroup {
		err = s.node.Settings().CheckGroup(configs)
	}
	if err == nil && scope == config.ScopeBroker {
		err = s.checkBrokerConfigs(out.Broker, current, configs)
	}
	if err != nil {
		a.refuse(errcode.OfConfig(err), "%v", err)
		return out, false
	}
	if !mayClaim(a.by, current, configs) {
		a.refuse(errcode.ClusterAuthorizationFailed, claimDenied)
		return out, false
	}
	if scope == config.ScopeGroup {
		if err := s.checkDeadLetters(a.by, a.name, current, configs); err != nil {
			a.refuse(errcode.TopicAuthorizationFailed, "%v", err)
			return out, false
		}
	}
	out.Configs = configs
	return out, true
}

// startsFilling reports whether a change of configs turns on the copying of offsets to __consumer_offsets.
func startsFilling(current, next map[string]string) bool {
	fill := next[config.FillOffsetsTopic]
	return fill != current[config.FillOffsetsTopic] && strings.EqualFold(strings.TrimSpace(fill), "true")
}
