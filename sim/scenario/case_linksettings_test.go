//go:build sim

package scenario

import (
	"fmt"
	"testing"
)

func TestCompressedLinksCarryACatchUpWithAndWithoutTLS(t *testing.T) {
	const records, bytes = 60, 40_000
	for _, encryption := range []string{"true", "false"} {
		t.Run(encryption, func(t *testing.T) {
			exactly(t, 3, func(e *exact) {
				for _, n := range e.Nodes {
					n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID)
					n.Thresholds.AnswerBytes = 50_000
				}
				p := e.beginPair("millrace.cluster.secret=the-secret-of-the-simulated-cluster",
					"millrace.replication.encryption="+encryption, "millrace.replication.compression=zstd")
				topic := p.newTopic(1)
				p.leaveBehind(records, bytes, topic)
				e.begin()
				e.awaitInSync()

				sent := func(name string) float64 { return e.sumIn(p.leader.Metrics(e.T), "replication_"+name+"_total", "") }
				e.between("the bytes before compression", sent("cross_rack_bytes"), records*bytes, 2*records*bytes)
				e.between("the bytes after it", sent("cross_rack_wire_bytes"), 1, records*bytes/50)
				e.sees("whether any were unencrypted", fmt.Sprint(encryption == "false"), sent("unencrypted_bytes") > 0)
				e.sees("the follower's records", fmt.Sprint(records), len(e.recordsAt(p.follower, topic)))
			})
		})
	}
}
