package config

import (
	"strconv"
	"testing"
)

func parseWithLimit(t *testing.T, limit int64, pairs ...string) *Broker {
	t.Helper()
	settings := Settings{MemoryLimit: {Value: strconv.FormatInt(limit, 10)}}
	for i := 0; i < len(pairs); i += 2 {
		settings[pairs[i]] = Setting{Value: pairs[i+1], Origin: "a test"}
	}
	b, err := ParseBroker(settings)
	if err != nil {
		t.Fatalf("limit %d: %v", limit, err)
	}
	if len(b.Notices) > 0 {
		t.Fatalf("limit %d: notices %v", limit, b.Notices)
	}
	return b
}

func TestBudgetsFitTheMemoryLimitTogether(t *testing.T) {
	for limit := int64(32 << 20); limit < 1<<40; limit += limit / 3 {
		b := parseWithLimit(t, limit, "millrace.mqtt.listeners", ":1883", TierURL, "file:///tier", ReplicationCompression, "zstd")
		sum := b.QueuedRequestBytesMax*5/4 + b.CacheBytes + b.Memory.Producers + b.Memory.Groups + b.Memory.Transactions +
			b.Tier.CacheBytes + 2*b.MQTT.RetainedBytesMax + b.MQTT.SessionsBytesMax + b.MQTT.MailboxesBytesMax + b.Memory.Compression
		if sum > limit/100*(budgetsPercent+1) {
			t.Errorf("the budgets have %d of %d bytes", sum, limit)
		}
		if int64(b.RequestBytesMax) > b.QueuedRequestBytesMax*7/8 {
			t.Errorf("a request of %d bytes does not fit a queue of %d", b.RequestBytesMax, b.QueuedRequestBytesMax)
		}
	}
}

func TestWithoutALimitBudgetsKeepTheirDefaults(t *testing.T) {
	b := parseWithLimit(t, 0)
	if b.QueuedRequestBytesMax != 256<<20 || b.CacheBytes != 64<<20 || b.RequestBytesMax != 100<<20 || b.MQTT.RetainedBytesMax != 1<<30 {
		t.Errorf("queue %d, cache %d, request %d, retained %d", b.QueuedRequestBytesMax, b.CacheBytes, b.RequestBytesMax,
			b.MQTT.RetainedBytesMax)
	}
}

func TestSettingsWinOverTheMemoryLimit(t *testing.T) {
	const limit = 128 << 20
	if b := parseWithLimit(t, limit, BudgetCache, "1000000000"); b.CacheBytes != 1e9 {
		t.Errorf("the cache has %d bytes", b.CacheBytes)
	}
	for _, name := range []string{"socket.request.max.bytes", "message.max.bytes", "millrace.produce.decoded.bytes.max"} {
		b := parseWithLimit(t, limit, name, "90000000")
		if b.QueuedRequestBytesMax < 9e7 || name != "millrace.produce.decoded.bytes.max" && b.RequestBytesMax < 9e7 {
			t.Errorf("with %s, requests have %d bytes and their queue %d", name, b.RequestBytesMax, b.QueuedRequestBytesMax)
		}
	}
	if b := parseWithLimit(t, limit); b.ProduceDecodedSet {
		t.Error("a lowered limit of decoded batches no longer follows max.message.bytes")
	}
}
