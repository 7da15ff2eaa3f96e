package adminapi

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
)

// DamageTag is a private tagged field of DescribeLogDirs. In the request it is empty. The response then holds the broker's list of
// repair.Report as JSON.
const DamageTag = 0x4D44

func (s *Service) addDamageReports(req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	if _, asked := call.Tagged(&req.UnknownTags, DamageTag); asked {
		reports := s.node.Repair.Reports()
		for i := range reports {
			reports[i].Held = s.node.Dirs.HadHold(reports[i].Dir)
		}
		text, _ := json.Marshal(reports) // Numbers and strings always marshal.
		resp.UnknownTags.Set(DamageTag, text)
	}
}
