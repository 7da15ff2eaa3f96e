package legacy

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
)

func TestRewrittenFetchNeverEndsEarly(t *testing.T) {
	f := func(askedMillis int32, elapsed time.Duration, wantMillis int32) {
		t.Helper()
		began := time.Unix(1, 0)
		body := NewFetch(&kmsg.FetchRequest{MaxWaitMillis: askedMillis}, began).Request(began.Add(elapsed))
		req := kmsg.FetchRequest{Version: FetchVersion}
		if err := req.ReadFrom(body); err != nil || req.MaxWaitMillis != wantMillis {
			t.Errorf("%d ms after %v: %d ms, %v; want %d ms", askedMillis, elapsed, req.MaxWaitMillis, err, wantMillis)
		}
	}
	f(0, 0, 0)
	f(-1, 0, 0)
	f(100, time.Microsecond, 100)
	f(100, 99_500*time.Microsecond, 1)
	f(100, time.Second, 0)
	f(math.MaxInt32, 0, math.MaxInt32)
}

func TestShrinkTriesTheBestLevelBeforeItGivesUp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	m := message{Magic: 1}
	for range 10_000 {
		m.Value = strconv.AppendInt(append(m.Value, " sensor="...), random.Int64N(300), 10)
	}

	var c Converter
	fast := c.shrink(m, model.CodecGzip, m.size())
	best := c.shrink(m, model.CodecGzip, fast.size()-1)
	if fast.codec() != model.CodecGzip || best.size() >= fast.size() {
		t.Fatalf("%d bytes become %d, and at best %d", m.size(), fast.size(), best.size())
	}
	if left := c.shrink(m, model.CodecGzip, best.size()-1); !bytes.Equal(setOf(left), setOf(m)) {
		t.Errorf("a message that cannot fit has changed from %d bytes to %d", m.size(), left.size())
	}
}
