package brokertest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConfigChange is one entry of an IncrementalAlterConfigs request.
type ConfigChange struct {
	name  string
	op    int8
	value *string
}

// Change returns a ConfigChange. op 0 sets, 1 deletes, 2 appends and 3 subtracts.
func Change(name string, op int8, value *string) ConfigChange { return ConfigChange{name, op, value} }

// AlterTopicRequest changes one topic.
func AlterTopicRequest(topic string, changes ...ConfigChange) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	for _, one := range changes {
		rc := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		rc.Name, rc.Op, rc.Value = one.name, kmsg.IncrementalAlterConfigOp(one.op), one.value
		resource.Configs = append(resource.Configs, rc)
	}
	req.Resources = append(req.Resources, resource)
	return req
}

// AlterTopic changes one topic and returns the error code.
func (c *Conn) AlterTopic(topic string, changes ...ConfigChange) int16 {
	return c.Request(AlterTopicRequest(topic, changes...), 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}

// DescribeConfigs returns the configs of one resource.
func (c *Conn) DescribeConfigs(kind kmsg.ConfigResourceType, name string, keys []string) kmsg.DescribeConfigsResponseResource {
	req := kmsg.NewPtrDescribeConfigsRequest()
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kind, name, keys
	req.Resources, req.IncludeSynonyms = append(req.Resources, resource), true
	return c.Request(req, 4).(*kmsg.DescribeConfigsResponse).Resources[0]
}

// TopicConfig returns one config of a topic.
func (c *Conn) TopicConfig(t *testing.T, topic, key string) kmsg.DescribeConfigsResponseResourceConfig {
	t.Helper()
	resource := c.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic, []string{key})
	if resource.ErrorCode != 0 || len(resource.Configs) != 1 || resource.Configs[0].Name != key {
		t.Fatalf("describe %s of %s: %+v", key, topic, resource)
	}
	return resource.Configs[0]
}

// SetQuota sets a quota on the entity of the given kind, such as "client-id", and name. A value of 0 removes the quota.
func (c *Conn) SetQuota(t *testing.T, kind, name, key string, value float64) {
	t.Helper()
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: &name})
	entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value, Remove: value == 0})
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	out := c.Request(req, 1).(*kmsg.AlterClientQuotasResponse).Entries[0]
	if out.ErrorCode != 0 {
		t.Fatalf("quota %s of %s %s: error %d %s", key, kind, name, out.ErrorCode, *out.ErrorMessage)
	}
}

// SetBrokerConfigs changes dynamic configs of broker 1, or of all brokers if all is set; an empty value deletes a config. It
// returns the error code and message.
func (c *Conn) SetBrokerConfigs(all bool, configs map[string]string) (int16, string) {
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeBroker
	if !all {
		resource.ResourceName = "1"
	}
	for name, value := range configs {
		config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		config.Name, config.Op = name, kmsg.IncrementalAlterConfigOpDelete
		if value != "" {
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		resource.Configs = append(resource.Configs, config)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{resource}
	out := c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	if out.ErrorMessage == nil {
		return out.ErrorCode, ""
	}
	return out.ErrorCode, *out.ErrorMessage
}

// AlterBroker changes a config of one broker, or of all if broker is empty; a nil value deletes it. It returns the error code.
func (c *Conn) AlterBroker(broker, name string, value *string) int16 {
	one := ConfigChange{name, 0, value}
	if value == nil {
		one.op = 1
	}
	req := AlterTopicRequest(broker, one)
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
	return c.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
}
