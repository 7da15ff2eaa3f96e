package replica

import (
	"testing"
	"time"
)

// modelLink is a link whose leader compresses a frame and then sends it. Rates are in MB/s.
type modelLink struct {
	produced, encoder, wire float64
	shrinksTo               float64       // the part of a frame that compression leaves
	elsewhere               time.Duration // what each compressed MB costs outside the encoder, as at a follower without CPU
	catchesUp               bool          // The follower is outside the ISR.
}

// run returns the part of the bytes that were compressed in a minute, and the follower's longest delay.
func (l modelLink) run(c *Compression, began time.Duration) (compressed float64, delayMax time.Duration) {
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	sent := 0.0
	for now := began; now < began+time.Minute; sent++ {
		producedAt := began + seconds(sent/l.produced)
		now = max(now, producedAt)
		delayMax = max(delayMax, now-producedAt)

		frame := SentFrame{Bytes: 1e6, Compressed: c.Skip(now) == NoSkip, Late: !l.catchesUp && now-producedAt > time.Second}
		if frame.Compressed {
			frame.WireBytes = int(1e6 * l.shrinksTo)
			frame.Took = seconds(1 / l.encoder)
			now += frame.Took + seconds(l.shrinksTo/l.wire) + l.elsewhere
			compressed++
		} else {
			now += seconds(1 / l.wire)
		}
		c.Observe(now, frame)
	}
	return compressed / sent, delayMax
}

func TestLinkCompressesWhileThatHelps(t *testing.T) {
	f := func(what string, l modelLink, least, most float64) {
		t.Helper()
		compressed, delay := l.run(&Compression{SampleBytes: 256 << 10}, 0)
		if compressed < least || compressed > most {
			t.Errorf("%s: %.3f of the bytes were compressed, want %v to %v", what, compressed, least, most)
		}
		if !l.catchesUp && delay > 2*time.Second {
			t.Errorf("%s: the follower was %v behind", what, delay)
		}
	}
	f("text", modelLink{produced: 100, encoder: 300, wire: 1000, shrinksTo: 0.15}, 1, 1)
	f("text on a thin link", modelLink{produced: 100, encoder: 300, wire: 30, shrinksTo: 0.15}, 1, 1)
	f("random bytes", modelLink{produced: 100, encoder: 2000, wire: 1000, shrinksTo: 1}, 0.005, 0.01)
	f("a leader without CPU", modelLink{produced: 100, encoder: 20, wire: 1000, shrinksTo: 0.15}, 0, 0.05)
	f("a follower without CPU", modelLink{produced: 100, encoder: 300, wire: 1000, shrinksTo: 0.15, elsewhere: 20 * time.Millisecond},
		0, 0.2)
	f("a catch-up on a fast link", modelLink{produced: 1e6, encoder: 300, wire: 1000, shrinksTo: 0.15, catchesUp: true}, 0, 0.05)
	f("a catch-up on a thin link", modelLink{produced: 1e6, encoder: 100, wire: 50, shrinksTo: 0.05, catchesUp: true}, 0.9, 1)
}

func TestLateFollowerOnAThinLinkKeepsCompression(t *testing.T) {
	compressed, _ := modelLink{produced: 200, encoder: 300, wire: 30, shrinksTo: 0.15}.run(&Compression{SampleBytes: 256 << 10}, 0)
	if compressed < 0.95 {
		t.Errorf("%.3f of the bytes were compressed", compressed)
	}
}

func TestLateFollowerKeepsEvenAModestGain(t *testing.T) {
	compressed, _ := modelLink{produced: 200, encoder: 1000, wire: 100, shrinksTo: 0.7}.run(&Compression{SampleBytes: 256 << 10}, 0)
	if compressed < 0.85 {
		t.Errorf("%.3f of the bytes were compressed", compressed)
	}
}

func TestLinkCompressesAgainOnceItCan(t *testing.T) {
	text := modelLink{produced: 100, encoder: 300, wire: 1000, shrinksTo: 0.15}
	for _, before := range []modelLink{
		{produced: 100, encoder: 2000, wire: 1000, shrinksTo: 1},
		{produced: 100, encoder: 20, wire: 1000, shrinksTo: 0.15},
	} {
		c := &Compression{SampleBytes: 256 << 10}
		before.run(c, 0)
		if compressed, _ := text.run(c, 61*time.Second); compressed < 0.9 {
			t.Errorf("after %+v, %.3f of the bytes were compressed", before, compressed)
		}
	}
}
