package fetchcodec

import (
	"testing"
	"time"

	"millrace/engine/topicconfig"
)

func TestOnlyProducerDependsOnTheConsumer(t *testing.T) {
	for c, want := range map[Consumer]Mode{
		{}:                               AsStored,
		{HasRacks: true, SameRack: true}: AsStored,
		{HasRacks: true}:                 AsProduced,
		{HasQuota: true}:                 AsProduced,
		{SlowLink: true}:                 AsProduced,
		{HasRacks: true, SameRack: true, HasQuota: true}: AsProduced,
		{HasRacks: true, SameRack: true, SlowLink: true}: AsProduced,
	} {
		for topic, want := range map[topicconfig.Compression]Mode{
			topicconfig.CompressionProducer: want, topicconfig.CompressionUncompressed: Uncompressed, topicconfig.CompressionZstd: Named,
		} {
			if got := Choose(topic, c); got != want {
				t.Errorf("%+v with compression %d: mode %d, want %d", c, topic, got, want)
			}
		}
	}
}

// replay models a consumer that asks for a megabyte at a time. Rates are in bytes a second, and those of the broker and the consumer
// count uncompressed bytes.
type replay struct {
	link, compressor, consumer float64
	proxied                    bool // The kernel sees a fast link to a peer that reads at the rate of the slow one.

	Link
	now        time.Duration
	traffic    Traffic
	changes    int
	compressed time.Duration
}

func (r *replay) run(d time.Duration) {
	const response, ratio, delayedAck = 1e6, 4, 40 * time.Millisecond
	takes := func(bytes, rate float64) time.Duration { return time.Duration(bytes / rate * float64(time.Second)) }
	for end := r.now + d; r.now < end; {
		slow := r.Slow()
		content := response
		var preparing time.Duration
		if slow {
			content *= ratio
			preparing = takes(content, r.compressor)
		}
		r.Observe(r.now, r.traffic, int(content))
		if slow != r.Slow() {
			r.changes++
		}

		sending := takes(response, r.link)
		consuming := takes(content, r.consumer)
		r.traffic.Bytes += response
		r.traffic.Busy += sending + min(consuming, delayedAck)
		r.traffic.Rate = int64(r.link)
		if r.proxied {
			r.traffic.Blocked += sending
			r.traffic.Rate = 5e9
		}
		took := max(sending+consuming, preparing)
		r.now += took
		if slow {
			r.compressed += took
		}
	}
}

func TestLinkSettlesOnWhatIsFaster(t *testing.T) {
	for name, c := range map[string]struct {
		replay
		slow bool
	}{
		"a fast link":                       {replay{link: 3e9, compressor: 300e6, consumer: 2e9}, false},
		"a fast link to a slow consumer":    {replay{link: 3e9, compressor: 300e6, consumer: 30e6}, false},
		"a busy link beyond any compressor": {replay{link: 1e9, compressor: 300e6, consumer: 9e9}, false},
		"a slow link":                       {replay{link: 60e6, compressor: 900e6, consumer: 2e9}, true},
		"a very slow link":                  {replay{link: 0.2e6, compressor: 900e6, consumer: 2e9}, true},
		"a link that compression relieves":  {replay{link: 60e6, compressor: 90e6, consumer: 2e9}, true},
		"a slow link behind a proxy":        {replay{link: 20e6, compressor: 300e6, consumer: 2e9, proxied: true}, true},
	} {
		r := c.replay
		r.run(5 * time.Minute)
		if r.Slow() != c.slow || r.changes > 1 {
			t.Errorf("%s: slow is %t after %d changes", name, r.Slow(), r.changes)
		}
	}
}

func TestLinkNoticesWithinAFewResponses(t *testing.T) {
	r := replay{link: 60e6, compressor: 300e6, consumer: 2e9}
	r.run(100 * time.Millisecond)
	if !r.Slow() {
		t.Errorf("the link counts as fast after %d bytes", r.traffic.Bytes)
	}
}

func TestLinkTriesASlowerCompressorEverMoreRarely(t *testing.T) {
	r := replay{link: 250e6, compressor: 100e6, consumer: 2e9}
	r.run(time.Hour)
	if r.compressed > time.Hour/200 || r.changes > 30 {
		t.Errorf("compressed for %v of an hour, with %d changes", r.compressed, r.changes)
	}
}

func TestLinkKeepsItsVerdictOverAPause(t *testing.T) {
	r := replay{link: 60e6, compressor: 90e6, consumer: 2e9}
	for range 10 {
		r.run(1500 * time.Millisecond)
		r.now += 10 * time.Second
	}
	if !r.Slow() || r.changes != 1 {
		t.Errorf("slow is %t after %d changes", r.Slow(), r.changes)
	}
}

func TestLinkOutlastsAShortageOfCPU(t *testing.T) {
	r := replay{link: 60e6, compressor: 300e6, consumer: 2e9}
	for range 10 {
		r.compressor = 300e6
		r.run(5 * time.Second)
		r.compressor = 10e6
		r.run(3 * time.Second)
	}
	if !r.Slow() || r.changes != 1 {
		t.Errorf("slow is %t after %d changes", r.Slow(), r.changes)
	}
}

func TestLinkThatBecomesSlowerStillGetsCompression(t *testing.T) {
	for _, proxied := range []bool{false, true} {
		r := replay{link: 60e6, compressor: 300e6, consumer: 2e9, proxied: proxied}
		r.run(time.Minute)
		r.link = 2e6
		r.run(time.Minute)
		if !r.Slow() || r.changes != 1 {
			t.Errorf("behind a proxy %t: slow is %t after %d changes", proxied, r.Slow(), r.changes)
		}
	}
}

func TestLinkThatHasBecomeFastIsNoticed(t *testing.T) {
	r := replay{link: 60e6, compressor: 300e6, consumer: 2e9}
	r.run(time.Minute)
	r.link = 3e9
	r.run(recheckTime + time.Minute)
	if r.Slow() || r.changes != 2 {
		t.Errorf("slow is %t after %d changes", r.Slow(), r.changes)
	}
}
