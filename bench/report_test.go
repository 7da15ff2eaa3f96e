package bench

import "testing"

func TestUsageRatios(t *testing.T) {
	u := Usage{CPUSeconds: 3}
	u.setRatios(counts{requests: 1000, records: 100_000, payloadBytes: 1_500_000_000})
	if u.CPUSecondsPerGB != 2 || u.CPUNanosPerRec != 30_000 || u.CPUMicrosPerReq != 3000 {
		t.Errorf("got %+v, want 2 s per GB, 30000 ns per record and 3000 us per request", u)
	}
	u.setRatios(counts{})
	if u.CPUSecondsPerGB != 0 {
		t.Errorf("without any work the CPU time per GB is %v, want 0, since JSON has no infinity", u.CPUSecondsPerGB)
	}
}
