package admin

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"millrace/mqtt"
)

func TestMQTTListingIsBoundedAndHidesFilters(t *testing.T) {
	filters := slices.Repeat([]mqtt.SubscriptionInfo{{Filter: strings.Repeat("secret/", 9000)}}, 32)
	sessions := slices.Repeat([]mqtt.SessionInfo{
		{ClientID: strings.Repeat("€", 20_000), Subscriptions: filters}, {ClientID: "$share/g/secret", Group: true}}, listMax/2)
	for _, shown := range []bool{false, true} {
		raw, err := json.Marshal(mqttQuery{Filters: shown}.listing(1, sessions, false))
		if err != nil || len(raw) > 2*listBytesMax || strings.Contains(string(raw), "secret") != shown {
			t.Errorf("with filters %v: %d bytes, %v: %.600s", shown, len(raw), err, raw)
		}
	}
}
