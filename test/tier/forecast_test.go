package tier

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/progress"
	"millrace/kafka/groupapi"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// report returns the coordinator's report on a group.
func (f *fixture) report(group string) progress.Report {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	groupapi.AskProgress(&g, true /* detailed */)
	resp := f.conn.Request(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{g}}, 8).(*kmsg.OffsetFetchResponse)
	r, _ := groupapi.Progress(&resp.Groups[0])
	return r
}

// awaitForecast leaves a group at offset 10, and writes on until that group has a forecast.
func (f *fixture) awaitForecast() (r progress.Report) {
	f.Helper()
	m := f.broker.NewMember(f, "g", f.topic.Name)
	m.JoinAlone(f.T)
	bt.Require(f.T, "commit", m.Commit(8, f.topic, 10, nil), bt.ErrNone)
	bt.Require(f.T, "leave", m.Leave(), bt.ErrNone)

	f.await("there is a forecast", func() bool {
		f.fill(1)
		time.Sleep(50 * time.Millisecond) // A forecast needs a steady rate of writes.
		r = f.report("g")
		return r.ExpiresInSeconds != nil
	})
	return r
}

func (f *fixture) wantLossIn(r progress.Report, want time.Duration) {
	f.Helper()
	if math.Abs(*r.ExpiresInSeconds-want.Seconds()) > 60 || r.Skipped > 0 {
		f.Errorf("got a loss in %.0f s and %d skipped records, want one in %v and none", *r.ExpiresInSeconds, r.Skipped, want)
	}
}

func TestEvictionIsNoLossForAGroup(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, evictAll, "local.retention.ms=1", "retention.ms=3600000")
	f.fillObjects(3, 100)
	f.awaitEvicted()
	f.wantLossIn(f.awaitForecast(), time.Hour)
}

func TestLossIsForecastByObjectsWhileTheSegmentStaysOpen(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, "segment.bytes=1073741824", "retention.ms=3600000")
	f.fillObjects(3, 100)
	f.wantLossIn(f.awaitForecast(), time.Hour)
}
