package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/units"
	"millrace/kafka/adminapi"
	"millrace/meta/cluster"
)

// configsTimeout is how long a request for the settings of a frozen broker holds up the page.
const configsTimeout = 3 * time.Second

// configRow is an effective config of a topic or a broker.
type configRow struct {
	Name          string  `json:"name"`
	Value         *string `json:"value"`            // nil if there is none, or if it is sensitive.
	Source        string  `json:"source"`           // As Kafka's tools name it.
	Setting       string  `json:"setting"`          // The name of the setting that supplies the value.
	Origin        string  `json:"origin,omitempty"` // Of compression.type, which two settings can decide together.
	Sensitive     bool    `json:"sensitive"`
	ReadOnly      bool    `json:"read_only"` // Only a restart can change it.
	Documentation *string `json:"documentation"`
	Fallback      *string `json:"fallback,omitempty"` // What applies once a topic's own value is deleted.
}

func (v *view) topicConfigs(p *parameters) (any, error) {
	t, err := v.topicNamed(p.text("name"))
	if err != nil {
		return nil, err
	}

	list, err := v.describeConfigs(p.ctx, kmsg.ConfigResourceTypeTopic, t.Name)
	for i, row := range list.Rows {
		if _, own := t.Configs[row.Name]; own {
			list.Rows[i].Fallback = v.configFallback(t, row.Name)
		}
	}
	return list, err
}

// configFallback returns the value that a config would have if the topic did not set it, or nil if it would have none.
func (v *view) configFallback(t *cluster.Topic, name string) *string {
	others := maps.Clone(t.Configs)
	delete(others, name)
	for _, e := range v.DescribeTopic(&cluster.Topic{Configs: others, Partitions: t.Partitions}) {
		if e.Name == name && !e.Null {
			return &e.Value
		}
	}
	return nil
}

// brokerConfigs asks the named broker itself, because no other knows its static settings.
func (v *view) brokerConfigs(p *parameters) (any, error) {
	id := int32(p.number("name", int64(v.ID), 0, math.MaxInt32))
	if id == v.ID {
		return v.ownConfigs(p.ctx)
	}
	if !v.Clustered() || v.Image().Broker(id) == nil {
		return nil, refusef(http.StatusNotFound, "there is no broker %d", id)
	}

	ctx, cancel := context.WithTimeout(p.ctx, configsTimeout)
	defer cancel()
	return forward(ctx, v, id, queryConfigs, struct{}{})
}

func (v *view) ownConfigs(ctx context.Context) (List[configRow], error) {
	return v.describeConfigs(ctx, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(v.ID)))
}

// describeConfigs lists what DescribeConfigs answers, which has no sensitive value. Configs that were set explicitly come first.
func (v *view) describeConfigs(ctx context.Context, kind kmsg.ConfigResourceType, name string) (List[configRow], error) {
	response, err := v.Kafka.DoAs(ctx, v.Access.Internal(), &kmsg.DescribeConfigsRequest{
		Resources:            []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}},
		IncludeSynonyms:      true,
		IncludeDocumentation: true,
	})
	described, ok := response.(*kmsg.DescribeConfigsResponse)
	if !ok {
		return List[configRow]{}, fmt.Errorf("the broker did not answer: %v", err)
	}

	resource := described.Resources[0]
	slices.SortFunc(resource.Configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), strings.Compare(a.Name, b.Name))
	})
	rows := []configRow{}
	for _, c := range resource.Configs {
		row := configRow{
			Name: c.Name, Value: c.Value, Source: c.Source.String(), Setting: c.Name, Origin: adminapi.CompressionOrigin(&c),
			Sensitive: c.IsSensitive, ReadOnly: c.ReadOnly, Documentation: c.Documentation,
		}
		if len(c.ConfigSynonyms) > 0 {
			row.Setting = c.ConfigSynonyms[0].Name
		}
		rows = append(rows, row)
	}
	return List[configRow]{len(rows), len(rows), rows}, refusalOf(resource.ErrorCode, resource.ErrorMessage)
}

// configValue converts a value with a unit for the page's forms. A refusal is an answer too, since they ask while the user types.
func (*view) configValue(p *parameters) (any, error) {
	plain, err := units.Config(p.text("name"), p.text("value"))
	if err != nil {
		return map[string]string{"refusal": err.Error()}, nil
	}
	return map[string]string{"value": plain}, nil
}
