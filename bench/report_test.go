package bench

import "testing"

func TestUsagePer(t *testing.T) {
	u := Usage{CPUSeconds: 3}
	u.per(counts{requests: 1000, records: 100_000, payloadBytes: 1_500_000_000})
	if u.CPUSecondsPerGB != 2 || u.CPUNanosPerRec != 30_000 || u.CPUMicrosPerReq != 3000 {
		t.Errorf("%+v", u)
	}
	u.per(counts{})
	if u.CPUSecondsPerGB != 0 {
		t.Error("nothing done is not JSON")
	}
}
