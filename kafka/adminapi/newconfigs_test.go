package adminapi

import (
	"testing"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

func TestNewConfigsWaitForOldBrokers(t *testing.T) {
	f := func(name string, level, levelMax cluster.Level, allowed bool) {
		t.Helper()
		image, brokers := &cluster.Image{Level: level}, []*cluster.Broker{{LevelMax: 15}, {LevelMax: levelMax}}
		set := map[string]string{name: "1"}
		if err := checkNewConfigs(image, brokers, nil, set); (err == nil) != allowed {
			t.Errorf("%s at level %d with a broker of %d: %v", name, level, levelMax, err)
		}
		if checkNewConfigs(image, brokers, set, set) != nil || checkNewConfigs(image, brokers, set, nil) != nil {
			t.Errorf("%s cannot be kept or removed", name)
		}
	}
	f(skippingAllowed, 14, 15, false)
	f(skippingAllowed, 15, 15, true)
	f(config.CompressAfter, 14, 14, false)
	f(config.CompressAfter, 14, 15, true)
	f(config.CompressAfter, 14, 0, true)
	f("retention.ms", 14, 14, true)
}
