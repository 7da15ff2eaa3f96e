package adminapi

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/footprint"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/meta/cluster"
)

// FootprintTag is a private tagged field of DescribeLogDirs. In the request it is empty and asks for size estimates. In a
// partition of the response it holds the three big-endian integers of a footprint.Size.
const FootprintTag = 0x4D52

const footprintTimeMax = 2 * time.Second

func (s *Service) addFootprints(image *cluster.Image, req *kmsg.DescribeLogDirsRequest, dirs []kmsg.DescribeLogDirsResponseDir) {
	if _, asked := call.Tagged(&req.UnknownTags, FootprintTag); !asked {
		return
	}
	var shards []model.ShardID
	tags := map[model.ShardID]*kmsg.Tags{}
	for _, dir := range dirs {
		for _, t := range dir.Topics {
			for i, p := range t.Partitions {
				if id := (model.ShardID{Topic: image.TopicByName([]byte(t.Topic)).ID, Partition: p.Partition}); !p.IsFuture {
					shards, tags[id] = append(shards, id), &t.Partitions[i].UnknownTags
				}
			}
		}
	}
	for _, l := range s.node.Footprints(shards, footprintTimeMax) {
		field, _ := binary.Append(nil, binary.BigEndian, l.Size) // fails only for types without a fixed size
		tags[l.ID].Set(FootprintTag, field)
	}
}

// Footprint returns the estimate in a partition of a response, or the zero value.
func Footprint(p *kmsg.DescribeLogDirsResponseDirTopicPartition) (size footprint.Size) {
	field, _ := call.Tagged(&p.UnknownTags, FootprintTag)
	_, _ = binary.Decode(field, binary.BigEndian, &size) // a short field leaves the zero value
	return size
}
