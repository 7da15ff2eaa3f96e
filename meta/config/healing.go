package config

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// The settings of self-healing.
const (
	SelfHealing      = healingPrefix + "enable"
	SelfHealingDelay = healingPrefix + "delay.ms"
	SelfHealingRate  = healingPrefix + "throttled.rate"

	healingPrefix = "millrace.self.healing."
)

// Healing holds the effective settings of self-healing. Those of the controller count.
type Healing struct {
	Enabled bool
	Delay   time.Duration
	Rate    int64 // bytes per second, or 0 for no limit
}

func brokerHealing() []*Definition {
	delay, delayValid := atLeast(1000)
	rate, rateValid := atLeast(0)
	return []*Definition{
		{Name: SelfHealing, Type: Bool, Default: "false", Dynamic: true,
			Doc: "Whether the controller replaces failed replicas, spreads partitions over racks and fills new nodes. " +
				"Set it alike on all nodes."},
		{Name: SelfHealingDelay, Type: Long, Default: "1800000", Dynamic: true, Check: delay, Valid: delayValid,
			Doc: "How long a replica must be unable to follow its leader before self-healing replaces it."},
		{Name: SelfHealingRate, Type: Long, Default: "0", Dynamic: true, Check: rate, Valid: rateValid,
			Doc: "The bytes per second that each node may send and receive for the moves of self-healing. 0 means unlimited."},
	}
}

// Healing returns the settings of self-healing.
func (r *Resolver) Healing() Healing {
	return Healing{
		Enabled: r.broker(SelfHealing).Bool,
		Delay:   milliseconds(r.broker(SelfHealingDelay).Number),
		Rate:    r.broker(SelfHealingRate).Number,
	}
}

// OfHealing returns the name of a setting of self-healing among configs, or "".
func OfHealing(configs map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if strings.HasPrefix(name, healingPrefix) {
			return name
		}
	}
	return ""
}
