package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// A fence stops the writes to a topic of the source. There are two ways to do that, each with a drawback. An ACL that denies
// WRITE lets open transactions end, but if it is the topic's first ACL it locks out readers under
// allow.everyone.if.no.acl.found. max.message.bytes=0 stops all writers, but also blocks the marker of an open transaction.

func fenceRule(topic string) acl.Rule {
	return acl.Rule{Principal: acl.UserPrefix + acl.Wildcard, Host: acl.Wildcard, Name: topic, Resource: acl.Topic, Pattern: acl.Literal,
		Operation: acl.Write, Permission: acl.Deny}
}

func isFence(c kmsg.DescribeConfigsResponseResourceConfig) bool {
	return c.Name == messageBytesMax && c.Value != nil && *c.Value == "0"
}

// unknownFenceNote returns the note for a fence that this cluster has not recorded. A fence is the only trace that a promotion
// leaves on the source.
func unknownFenceNote(topic, fence string) TopicNote {
	return TopicNote{topic, fmt.Sprintf("the source is fenced (%s), but by no promotion that this cluster knows of: "+
		"if this cluster was restored from before one, it lacks what was written here since, and has to be promoted again", fence)}
}

// fenceAgain fences the promoted topics of the request, whose fences may have been lifted since.
func (p *promotion) fenceAgain(ctx context.Context) (err error) {
	image := p.node.Image()
	promoted := topicsWhere(image, func(t *cluster.Topic) bool {
		_, fenced := image.Mirror.Fences[t.Name]
		return !t.Mirroring() && (p.All && fenced || slices.Contains(p.Topics, t.Name))
	})
	if !p.Fence || p.DryRun || len(promoted) == 0 {
		return nil
	}
	p.src, err = p.connected()
	if err != nil {
		return err
	}
	md, err := p.src.metadata(ctx, namesOf(promoted)) // so as not to alter a different cluster or a recreated topic
	if err != nil {
		return err
	}
	return p.fence(ctx, slices.DeleteFunc(promoted, func(t *cluster.Topic) bool {
		_, err := md.origin(t)
		return err != nil
	}))
}

// fence stops the writes to topics on the source.
func (p *promotion) fence(ctx context.Context, topics []*cluster.Topic) error {
	fences, err := p.planFences(ctx, topics)
	if err == nil && len(fences) > 0 {
		// Record the fences first, so that they can be undone after a crash and are never copied back.
		err = p.propose(ctx, cluster.NoteMirror{Fenced: fences})
	}
	if err != nil {
		return err
	}
	rules, limits := kmsg.NewPtrCreateACLsRequest(), map[string]*string{}
	for name, f := range fences {
		if r := fenceRule(name); f.ACL {
			rules.Creations = append(rules.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType:        kmsg.ACLResourceTypeTopic,
				ResourceName:        name,
				ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal:           r.Principal,
				Host:                r.Host,
				Operation:           kmsg.ACLOperationWrite,
				PermissionType:      kmsg.ACLPermissionTypeDeny,
			})
		} else {
			limits[name] = new("0")
		}
	}
	refused := map[string]error{}
	err = errors.Join(p.src.createACLs(ctx, rules, refused), p.src.setMessageLimits(ctx, limits, refused))
	if names := slices.Sorted(maps.Keys(refused)); len(names) > 0 {
		err = errors.Join(err, p.propose(ctx, cluster.NoteMirror{Unfenced: names}),
			fmt.Errorf("the source refuses to fence %s, which needs ALTER on its cluster for a topic with ACLs, "+
				"and otherwise ALTER_CONFIGS on the topic: %w", someOf(names), refused[names[0]]))
	}
	if err == nil {
		p.o.Logger.Info("writes to the source are fenced", "topics", someOf(namesOf(topics)))
	}
	return err
}

// planFences chooses the kind of fence for each topic. It omits the topics that are already fenced.
func (p *promotion) planFences(ctx context.Context, topics []*cluster.Topic) (map[string]cluster.Fence, error) {
	rules, err := p.src.acls(ctx)
	if err != nil {
		return nil, err
	}
	fences, request := map[string]cluster.Fence{}, kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range topics {
		covers := acl.Filter{Name: &t.Name, Resource: acl.Topic, Pattern: acl.Match, Operation: acl.Any, Permission: acl.Any}
		earlier, recorded := p.node.Image().Mirror.Fences[t.Name]
		switch {
		case slices.Contains(rules, fenceRule(t.Name)):
		case slices.ContainsFunc(rules, covers.Matches) && (!recorded || earlier.ACL):
			fences[t.Name] = cluster.Fence{ACL: true}
		default:
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: t.Name, ConfigNames: []string{messageBytesMax}})
		}
	}
	if len(request.Resources) == 0 {
		return fences, nil
	}
	response, err := ask[*kmsg.DescribeConfigsResponse](ctx, p.src, request)
	if err != nil {
		return nil, err
	}
	for _, r := range response.Resources {
		if r.ErrorCode != 0 || len(r.Configs) != 1 || r.Configs[0].Value == nil {
			return nil, fmt.Errorf("%s of topic %s at the source: %w", messageBytesMax, r.ResourceName,
				cmp.Or(codeError(r.ErrorCode, r.ErrorMessage), errors.New("the source does not report its value")))
		}
		if c := r.Configs[0]; *c.Value != "0" && c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			fences[r.ResourceName] = cluster.Fence{Previous: *c.Value}
		} else if *c.Value != "0" {
			fences[r.ResourceName] = cluster.Fence{}
		}
	}
	return fences, nil
}

// liftForTransaction returns err. If err is about an open transaction, which may have begun just before a fence, it first lifts
// the max.message.bytes fences so that the transaction's marker can be written.
func (p *promotion) liftForTransaction(ctx context.Context, err error) error {
	if !p.Fence || p.DryRun || !errors.Is(err, errOpenTransaction) {
		return err
	}
	limits := map[string]*string{}
	for _, t := range p.topics {
		if f, fenced := p.node.Image().Mirror.Fences[t.Name]; fenced && !f.ACL && f.Previous != "" {
			limits[t.Name] = &f.Previous
		} else if fenced && !f.ACL {
			limits[t.Name] = nil
		}
	}
	refused := map[string]error{}
	if len(limits) == 0 || p.src.setMessageLimits(ctx, limits, refused) != nil || len(refused) > 0 {
		return err
	}
	return errors.Join(fmt.Errorf("%w; %s is restored, so that it can end", err, messageBytesMax),
		p.propose(ctx, cluster.NoteMirror{Unfenced: slices.Collect(maps.Keys(limits))}))
}

// createACLs creates ACLs on the source. Topics for which the source refuses are added to refused.
func (s *source) createACLs(ctx context.Context, request *kmsg.CreateACLsRequest, refused map[string]error) error {
	if len(request.Creations) == 0 {
		return nil
	}
	response, err := ask[*kmsg.CreateACLsResponse](ctx, s, request)
	if err != nil {
		return err
	}
	for i, r := range response.Results[:min(len(response.Results), len(request.Creations))] {
		err = cmp.Or(err, classify(request.Creations[i].ResourceName, r.ErrorCode, r.ErrorMessage, refused))
	}
	return err
}

// setMessageLimits is like createACLs, but sets max.message.bytes. A nil value deletes the config from the topic.
func (s *source) setMessageLimits(ctx context.Context, limits map[string]*string, refused map[string]error) error {
	if len(limits) == 0 {
		return nil
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for name, value := range limits {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name: messageBytesMax, Op: kmsg.IncrementalAlterConfigOpSet, Value: value,
		}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		request.Resources = append(request.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic,
			ResourceName: name,
			Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
		})
	}
	response, err := ask[*kmsg.IncrementalAlterConfigsResponse](ctx, s, request)
	if err != nil {
		return err
	}
	for _, r := range response.Resources {
		err = cmp.Or(err, classify(r.ResourceName, r.ErrorCode, r.ErrorMessage, refused))
	}
	return err
}

// classify handles the error code of a change. If the change was certainly not made, it adds the topic to refused; if it may
// have been made, it returns the error.
func classify(topic string, code int16, message *string, refused map[string]error) error {
	switch code {
	case errcode.None:
	case errcode.TopicAuthorizationFailed, errcode.ClusterAuthorizationFailed, errcode.PolicyViolation, errcode.InvalidConfig:
		refused[topic] = codeError(code, message)
	default:
		return fmt.Errorf("change topic %s at the source: %w", topic, codeError(code, message))
	}
	return nil
}

// undo returns the commands that lift the fences of the request's topics.
func (p *promotion) undo() []string {
	return undoCommands(p.node.Image().Mirror, func(name string) bool {
		return p.Fence && !p.DryRun && (p.All || slices.Contains(p.Topics, name))
	})
}

// undoCommands returns the commands that lift the fences of the chosen topics. m may be nil.
func undoCommands(m *cluster.Mirror, chosen func(topic string) bool) []string {
	commands := []string{}
	if m == nil {
		return commands
	}
	at := "--broker " + strings.Join(m.Addresses, ",")
	if m.ConfigFile != "" {
		at += " --client-config '" + strings.ReplaceAll(m.ConfigFile, "'", `'\''`) + "'"
	}
	for _, name := range slices.Sorted(maps.Keys(m.Fences)) {
		switch f := m.Fences[name]; {
		case !chosen(name):
		case f.ACL:
			commands = append(commands, fmt.Sprintf("millrace acl delete --deny --user '*' --operation write --topic %s %s", name, at))
		case f.Previous != "":
			commands = append(commands, fmt.Sprintf("millrace topic alter %s --config %s=%s %s", name, messageBytesMax, f.Previous, at))
		default:
			commands = append(commands, fmt.Sprintf("millrace topic alter %s --delete-config %s %s", name, messageBytesMax, at))
		}
	}
	return commands
}
