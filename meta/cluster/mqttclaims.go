package cluster

import (
	"fmt"

	"millrace/meta/config"
)

// checkClaims refuses configs that claim an MQTT topic filter that another topic already claims.
func (t *transaction) checkClaims(topic string, configs map[string]string) Outcome {
	if _, set := configs[config.MQTTTopics]; !set {
		return Outcome{}
	}

	claimed := map[string]bool{}
	for filter := range config.MQTTClaims(configs) {
		claimed[filter] = true
	}

	// Unlike Image.Topics, the transaction's tree includes what earlier items of this command have changed.
	topics := txnOf(t.ordered).Root().Iterator()
	for _, other, ok := topics.Next(); ok; _, other, ok = topics.Next() {
		for filter := range config.MQTTClaims(other.Configs) {
			if claimed[filter] && other.Name != topic {
				return Outcome{ErrInvalidConfig, fmt.Sprintf(
					"topic %q already claims %s; remove it from that topic's %s, or claim a more specific filter",
					other.Name, filter, config.MQTTTopics)}
			}
		}
	}
	return Outcome{}
}
