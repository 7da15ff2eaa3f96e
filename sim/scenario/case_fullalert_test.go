//go:build sim

package scenario

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

const scrapeInterval = 30 * time.Second

// uploadAlert evaluates this rule for one node:
//
//	MillraceUploadFillsDisk: predict_linear(millrace_disk_free_bytes[15m], 6 * 3600) < 0 and ignoring (directory) (
//		avg_over_time(millrace_store_failing[5m]) > 0.5 or millrace_store_fenced == 1 or millrace_tier_pending_bytes > sum without
//		(directory) (millrace_disk_free_bytes) / 10)
type uploadAlert struct {
	s             *simulation
	n             *bt.Node
	free, failing []float64 // one sample for each scrape
}

func (a *uploadAlert) scrape() (holds bool) {
	time.Sleep(scrapeInterval)
	free, err := a.n.Disk().Free(a.n.DataDir) // what millrace_disk_free_bytes shows on a real disk
	a.s.Check(err)
	a.free, a.failing = append(a.free, float64(free)), append(a.failing, a.n.Metric(a.s.T, "millrace_store_failing"))
	stuck := mean(lastSamples(a.failing, 5*time.Minute)) > 0.5 || a.n.Metric(a.s.T, "millrace_store_fenced") == 1 ||
		a.n.Metric(a.s.T, "millrace_tier_pending_bytes") > float64(free)/10
	return predictLinear(lastSamples(a.free, 15*time.Minute), 6*time.Hour) < 0 && stuck
}

// await waits until the expression has had the wanted value for the alert's two minutes.
func (a *uploadAlert) await(want bool, what string) {
	for began, since := time.Now(), time.Now(); time.Since(since) <= 2*time.Minute; {
		if a.scrape() != want {
			since = time.Now()
		}
		if time.Since(began) > 25*time.Minute {
			a.s.T.Fatalf("MillraceUploadFillsDisk is not %v %s", want, what)
		}
	}
}

func lastSamples(all []float64, span time.Duration) []float64 {
	return all[max(len(all)-int(span/scrapeInterval), 0):]
}

func mean(samples []float64) (m float64) {
	for _, v := range samples {
		m += v / float64(len(samples))
	}
	return m
}

// predictLinear extrapolates the least-squares line through the samples.
func predictLinear(samples []float64, ahead time.Duration) float64 {
	middle, covariance, variance := float64(len(samples)-1)/2, 0.0, 0.0
	for i, v := range samples {
		x := float64(i) - middle
		covariance, variance = covariance+x*v, variance+x*x
	}
	if variance == 0 {
		return mean(samples)
	}
	return mean(samples) + covariance/variance*(middle+float64(ahead/scrapeInterval))
}

func TestV10EachRemedyClearsMillraceUploadFillsDisk(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.keepPlain()
		s.runFor(3 * time.Hour)
		s.useBucket()
		s.Set("millrace.tier.upload.interval.ms", "60000")
		s.StartAlone()
		n := s.Nodes[0]
		topic := n.NewTopic(s.T, 1, map[string]string{"remote.storage.enable": "true"})
		leaveRoom(floorBytes, n)
		producer, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ClientID("filler"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		s.Check(err)
		go func() {
			for ; ; time.Sleep(5 * time.Second) {
				producer.ProduceSync(s.T.Context(), &kgo.Record{Topic: topic.Name, Value: make([]byte, 20_000)})
			}
		}()
		alert := &uploadAlert{s: s, n: n}
		quota := func(rate float64) {
			bt.Dial(s.T, n.Addr).SetQuota(s.T, "client-id", "filler", "producer_byte_rate", rate)
		}

		s.bucket.SetFault(objstoretest.Down())
		alert.await(true, "while the store is down")
		s.bucket.SetFault()
		alert.await(false, "once uploads work")

		s.bucket.SetFault(objstoretest.Down())
		alert.await(true, "in the second outage")
		quota(200)
		alert.await(false, "under a quota")

		quota(0)
		alert.await(true, "without the quota")
		leaveRoom(1<<30, n)
		alert.await(false, "on a larger disk")
	})
}
