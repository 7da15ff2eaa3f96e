package admin

import (
	"math"
	"net/http"

	"millrace/access/acl"
	"millrace/kafka"
	"millrace/kafka/coordinator"
)

// previewDeletion tells what a deletion of records, or the change of a config, would remove.
func (v *view) previewDeletion(p *parameters) (any, error) {
	t, err := v.topicNamed(p.text("name"))
	if err != nil {
		return nil, err
	}

	d := coordinator.Deletion{Topic: t.Name, Before: map[int32]int64{}}
	before := p.number("before", -1, -1, math.MaxInt64)
	switch {
	case p.has("before") == p.has("config"):
		return nil, refusef(http.StatusBadRequest, "give either before, or config with its new value or none to reset it")
	case p.has("config") && p.has("value"):
		d.Set = map[string]string{p.text("config"): p.text("value")}
	case p.has("config"):
		d.Reset = []string{p.text("config")}
	case p.has("partition"):
		d.Before[int32(p.number("partition", 0, 0, math.MaxInt32))] = before
	default:
		for i := range t.Partitions {
			d.Before[int32(i)] = before
		}
	}
	if p.fault != nil {
		return nil, p.fault
	}
	if lacks := p.denied(acl.Topic, t.Name, kafka.DeletionNeeds(&d)); len(lacks) > 0 {
		return nil, refusef(http.StatusForbidden, "this preview needs %s on topic %s", lacks[0], t.Name)
	}

	preview, err := v.Kafka.Groups().Preview(p.ctx, &d, func(group string) bool { return p.sees(acl.Group, group) })
	if err != nil {
		return nil, refusef(http.StatusBadRequest, "%v", err)
	}
	return preview, nil
}
