package adminapi

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// DescribeConfigs (32), versions 0 to 4 (KIP-133; v1 synonyms, KIP-226; v3 types and documentation, KIP-569). Topics, groups,
// this broker and its loggers have configs; a group need not exist to have them. An empty list of keys asks for all, as null
// does. An empty broker name means the cluster-wide dynamic defaults.

// configOnWire is the approximate size of a config in a response, without its documentation.
const configOnWire = 64

// DescribeConfigs answers the resources in request order. It refuses a repeated resource, since otherwise a small request could
// ask for a huge response.
func (s *Service) DescribeConfigs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeConfigsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	d := configDescriber{service: s, image: s.node.Image(), synonyms: req.IncludeSynonyms, documentation: req.IncludeDocumentation}
	d.resolver = s.node.Settings()
	d.documents = make(map[*config.Definition]*string)
	d.defaults = make(map[*config.Definition]kmsg.DescribeConfigsResponseResourceConfig)
	type resourceName struct {
		kind kmsg.ConfigResourceType
		name string
	}
	var seen call.Seen[resourceName]
	for i := range req.Resources {
		in := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		if resource, name := configOwner(in.ResourceType, in.ResourceName); !r.May(resource, name) {
			code, message := r.Denial(resource)
			out.ErrorCode, out.ErrorMessage = code, &message
		} else if seen.Again(resourceName{in.ResourceType, in.ResourceName}) {
			out.ErrorCode, out.ErrorMessage = errcode.InvalidRequest, call.TextOrNull("resource appears in the request more than once")
		} else {
			d.describe(&out, in)
		}
		r.ReplyBytes += len(out.Configs) * configOnWire
		resp.Resources = append(resp.Resources, out)
	}
	if req.IncludeDocumentation {
		r.ReplyBytes *= 3
	}
	return resp
}

type configDescriber struct {
	service                 *Service
	image                   *cluster.Image
	resolver                *config.Resolver
	synonyms, documentation bool
	documents               map[*config.Definition]*string
	defaults                map[*config.Definition]kmsg.DescribeConfigsResponseResourceConfig
}

func (d *configDescriber) describe(out *kmsg.DescribeConfigsResponseResource, in *kmsg.DescribeConfigsRequestResource) {
	entries, code, message := d.entries(in)
	out.ErrorCode, out.ErrorMessage = code, call.TextOrNull(message)
	var wanted map[string]struct{}
	if len(in.ConfigNames) > 0 {
		wanted = make(map[string]struct{}, len(in.ConfigNames))
		for _, name := range in.ConfigNames {
			wanted[name] = struct{}{}
		}
	}
	if wanted == nil {
		out.Configs = make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(entries))
	}
	for i := range entries {
		if _, ok := wanted[entries[i].Name]; ok || wanted == nil && entries[i].Listed() {
			out.Configs = append(out.Configs, d.shared(&entries[i]))
		}
	}
}

func (d *configDescriber) entries(in *kmsg.DescribeConfigsRequestResource) ([]config.Entry, int16, string) {
	switch in.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		if err := cluster.CheckTopicName(in.ResourceName); err != nil {
			return nil, errcode.InvalidTopic, err.Error()
		}
		t := d.image.TopicByName([]byte(in.ResourceName))
		if t == nil {
			return nil, errcode.UnknownTopicOrPartition, fmt.Sprintf("there is no topic %q", in.ResourceName)
		}
		return d.service.node.DescribeTopic(t), errcode.None, ""
	case kmsg.ConfigResourceTypeBroker:
		if in.ResourceName == "" {
			return d.resolver.DescribeBroker(false), errcode.None, ""
		}
		if id, ok := d.service.otherBroker(d.image, in.ResourceName); ok {
			return d.service.describeOtherBroker(d.image, id), errcode.None, ""
		}
		if message := d.service.checkBrokerName(in.ResourceName); message != "" {
			return nil, errcode.InvalidRequest, message
		}
		return d.service.node.DescribeBroker(d.resolver), errcode.None, ""
	case kmsg.ConfigResourceTypeGroupConfig:
		if in.ResourceName == "" {
			return nil, errcode.InvalidRequest, "group name must not be empty"
		}
		return d.resolver.DescribeGroup(d.image.GroupConfigs(in.ResourceName).Configs), errcode.None, ""
	case kmsg.ConfigResourceTypeBrokerLogger:
		if message := d.service.checkBrokerName(in.ResourceName); message != "" {
			return nil, errcode.InvalidRequest, message
		}
		return d.service.describeLoggers(), errcode.None, ""
	}
	return nil, errcode.InvalidRequest, fmt.Sprintf("configs of resource type %d are not supported", in.ResourceType)
}

// checkBrokerName returns an error message unless name is this broker's ID. A broker knows only its own static configs.
func (s *Service) checkBrokerName(name string) string {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return fmt.Sprintf("broker id must be an integer, but it is %q", name)
	case int32(id) != s.node.ID:
		return fmt.Sprintf("unexpected broker id: expected %d or an empty name, but got %d", s.node.ID, id)
	}
	return ""
}

// shared describes a config. A default that topics or groups inherit is built once and reused, because a request may list tens
// of thousands of them.
func (d *configDescriber) shared(e *config.Entry) kmsg.DescribeConfigsResponseResourceConfig {
	if e.Source == config.SourceTopic || e.Source == config.SourceGroup || e.Definition == nil || e.Definition.Scope == config.ScopeBroker ||
		e.Inherits() || e.Applied {
		return d.config(e)
	}
	out, ok := d.defaults[e.Definition]
	if !ok {
		out = d.config(e)
		d.defaults[e.Definition] = out
	}
	return out
}

func (d *configDescriber) config(e *config.Entry) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.ReadOnly, out.IsSensitive = e.Name, e.ReadOnly, e.Sensitive
	out.Source, out.ConfigType = configSource(e.Source), configType(e.Type)
	out.IsDefault = out.Source == kmsg.ConfigSourceDefaultConfig // Version 0 has this instead of the source.
	if !e.Null && !e.Sensitive {
		value := e.Value // Copy it: a pointer into e would keep all the entries alive.
		out.Value = &value
	}
	if d.documentation && e.Definition != nil {
		out.Documentation = d.document(e)
	}
	if d.synonyms {
		for i := range e.Synonyms {
			y := &e.Synonyms[i]
			synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			synonym.Name, synonym.Source = y.Name, configSource(y.Source)
			if !y.Null && !e.Sensitive {
				synonym.Value = &y.Value
			}
			out.ConfigSynonyms = append(out.ConfigSynonyms, synonym)
		}
	}
	return out
}

// document returns a config's documentation, which all resources in the response share.
func (d *configDescriber) document(e *config.Entry) *string {
	if text := d.documents[e.Definition]; text != nil {
		return text
	}
	text := e.Doc
	d.documents[e.Definition] = &text
	return &text
}

func configSource(s config.Source) kmsg.ConfigSource {
	switch s {
	case config.SourceTopic:
		return kmsg.ConfigSourceDynamicTopicConfig
	case config.SourceGroup:
		return kmsg.ConfigSourceGroupConfig
	case config.SourceDynamicBroker:
		return kmsg.ConfigSourceDynamicBrokerConfig
	case config.SourceDynamicDefaultBroker:
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case config.SourceStaticBroker, config.SourceInherited: // No tool takes a static setting for the topic's own, or copies it.
		return kmsg.ConfigSourceStaticBrokerConfig
	case config.SourceLogger:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	default:
		return kmsg.ConfigSourceDefaultConfig
	}
}

func configType(t config.Type) kmsg.ConfigType {
	switch t {
	case config.Bool:
		return kmsg.ConfigTypeBoolean
	case config.String:
		return kmsg.ConfigTypeString
	case config.Int:
		return kmsg.ConfigTypeInt
	case config.Short:
		return kmsg.ConfigTypeShort
	case config.Long:
		return kmsg.ConfigTypeLong
	case config.Double:
		return kmsg.ConfigTypeDouble
	case config.List:
		return kmsg.ConfigTypeList
	case config.Class:
		return kmsg.ConfigTypeClass
	case config.Password:
		return kmsg.ConfigTypePassword
	default:
		return 0 // unknown
	}
}

// CompressionOrigin is config.CompressionOrigin for a client. It returns "" for any other config.
func CompressionOrigin(c *kmsg.DescribeConfigsResponseResourceConfig) string {
	if c.Name != config.CompressionType {
		return ""
	}
	sources := map[kmsg.ConfigSource]config.Source{}
	for s := config.SourceTopic; s <= config.SourceDefault; s++ {
		sources[configSource(s)] = s
	}

	var synonyms []config.SynonymValue
	for _, s := range c.ConfigSynonyms {
		if s.Value != nil {
			synonyms = append(synonyms, config.SynonymValue{Name: s.Name, Value: *s.Value, Source: sources[s.Source]})
		}
	}
	return config.CompressionOrigin(synonyms)
}
