package kafka

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// changeAudit writes audit log entries for the changes that a response reports. Handlers that know more than their responses
// show do their own auditing: those for new topics, configs, users and ACLs.
type changeAudit struct {
	request *call.Request
}

func (a *api) audit(r *call.Request, response kmsg.Response) {
	if op := a.needs.operation; r.Session == nil || op != acl.Delete && op != acl.Alter && op != acl.AlterConfigs {
		return
	}
	if dry := reflect.ValueOf(r.Body).Elem().FieldByName("ValidateOnly"); !dry.IsValid() || !dry.Bool() {
		changeAudit{r}.resources(response)
		changeAudit{r}.partitions(response)
	}
}

func (c changeAudit) note(code int16, resource acl.Resource, name, format string, args ...any) {
	if code == errcode.None || code == errcode.RequestTimedOut {
		c.request.Audit(code, resource, name, fmt.Sprintf(format, args...))
	}
}

func textOr(text *string, otherwise string) string {
	if text == nil {
		return otherwise
	}
	return *text
}

func (c changeAudit) resources(response kmsg.Response) {
	switch resp := response.(type) {
	case *kmsg.DeleteTopicsResponse:
		for _, t := range resp.Topics {
			c.note(t.ErrorCode, acl.Topic, textOr(t.Topic, ""), "")
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range resp.Topics {
			c.note(t.ErrorCode, acl.Topic, t.Topic, "")
		}
	case *kmsg.DeleteGroupsResponse:
		for _, g := range resp.Groups {
			c.note(g.ErrorCode, acl.Group, g.Group, "")
		}
	case *kmsg.AlterClientQuotasResponse:
		for i, e := range c.request.Body.(*kmsg.AlterClientQuotasRequest).Entries {
			words := mapped(e.Entity, func(p kmsg.AlterClientQuotasRequestEntryEntity) string {
				return p.Type + "=" + textOr(p.Name, "<default>")
			})
			for _, op := range e.Ops {
				if op.Remove {
					words = append(words, op.Key+"=none")
				} else {
					words = append(words, fmt.Sprint(op.Key, "=", op.Value))
				}
			}
			c.note(resp.Entries[i].ErrorCode, acl.Cluster, "", "%.1000s", strings.Join(words, " "))
		}
	case *kmsg.UpdateFeaturesResponse:
		for _, u := range c.request.Body.(*kmsg.UpdateFeaturesRequest).FeatureUpdates {
			c.note(resp.ErrorCode, acl.Cluster, "", "%.100s=%d", u.Feature, u.MaxVersionLevel)
		}
	case *kmsg.UnregisterBrokerResponse:
		c.note(resp.ErrorCode, acl.Cluster, "", "broker %d", c.request.Body.(*kmsg.UnregisterBrokerRequest).BrokerID)
	}
}

func (c changeAudit) partitions(response kmsg.Response) {
	switch resp := response.(type) {
	case *kmsg.DeleteRecordsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.note(p.ErrorCode, acl.Topic, t.Topic, "partition %d before offset %d", p.Partition, p.LowWatermark)
			}
		}
	case *kmsg.OffsetDeleteResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.note(p.ErrorCode, acl.Group, c.request.Body.(*kmsg.OffsetDeleteRequest).Group, "%s-%d", t.Topic, p.Partition)
			}
		}
	case *kmsg.AlterReplicaLogDirsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.note(p.ErrorCode, acl.Topic, t.Topic, "partition %d", p.Partition)
			}
		}
	case *kmsg.ElectLeadersResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.note(p.ErrorCode, acl.Topic, t.Topic, "partition %d", p.Partition)
			}
		}
	case *kmsg.AlterPartitionAssignmentsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				c.note(p.ErrorCode, acl.Topic, t.Topic, "partition %d", p.Partition)
			}
		}
	}
}
