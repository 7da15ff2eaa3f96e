package adminapi

import (
	"fmt"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

const skippingAllowed = "millrace.skipping.allowed"

// checkNewConfigs refuses to store a config that one of the brokers may not know, since that broker would then refuse every other
// change of the resource.
func checkNewConfigs(image *cluster.Image, brokers []*cluster.Broker, current, next map[string]string) error {
	sets := func(name string) bool { return next[name] != "" && next[name] != current[name] }
	if sets(skippingAllowed) {
		return image.Require(cluster.LevelSafeAcks, skippingAllowed)
	}

	// This one must not wait for the level, since it is how a topic stays plain when the level is raised.
	if b := cluster.FirstLacking(brokers, cluster.LevelCompression); b != nil && sets(config.CompressAfter) {
		return fmt.Errorf("broker %d does not know %s: upgrade or remove it first", b.NodeID, config.CompressAfter)
	}
	return nil
}
