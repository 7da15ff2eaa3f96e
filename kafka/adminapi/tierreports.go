package adminapi

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/tier"
)

// TierTag is a private tagged field of DescribeLogDirs. In the request it is empty and asks for tiered storage reports in JSON.
// A broker with an object store puts a StoreReport in the response, and a node.TierReport in each tiered partition that it
// leads.
const TierTag = 0x4D54

// StoreReport is a broker's report on its object store, and on damage to the local records of tiered partitions.
type StoreReport struct {
	node.StoreReport
	LocalDamage []tier.LocalCorruption `json:"local_damage,omitempty"`
}

func (s *Service) addTierReports(image *cluster.Image, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	if _, asked := call.Tagged(&req.UnknownTags, TierTag); !asked {
		return
	}
	if report := s.node.StoreReport(); report != nil {
		setTierTag(&resp.UnknownTags, &StoreReport{*report, s.node.Tier.LocalCorruption()})
	}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for i, p := range t.Partitions {
				if !p.IsFuture {
					id := model.ShardID{Topic: image.TopicByName([]byte(t.Topic)).ID, Partition: p.Partition}
					setTierTag(&t.Partitions[i].UnknownTags, s.node.TierReport(id))
				}
			}
		}
	}
}

func setTierTag[R any](tags *kmsg.Tags, report *R) {
	if report != nil {
		text, _ := json.Marshal(report) // Numbers and strings always marshal.
		tags.Set(TierTag, text)
	}
}

// TierReport returns the report under TierTag, or nil.
func TierReport[R any](tags *kmsg.Tags) (report *R) {
	tags.Each(func(tag uint32, text []byte) {
		if tag == TierTag && json.Unmarshal(text, &report) != nil { // Another Kafka implementation may use the tag differently.
			report = nil
		}
	})
	return report
}
