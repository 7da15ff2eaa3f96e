package doctor

import (
	"strings"
	"testing"

	"millrace/meta/config"
)

func TestClusterSettingsOnOneBrokerAreNamed(t *testing.T) {
	b, err := config.ParseBroker(config.Settings{
		"log.dirs": {Value: t.TempDir()}, "default.replication.factor": {Value: "3"}, "zookeeper.connect": {Value: "z"}})
	if err != nil {
		t.Fatal(err)
	}
	found := append(Settings(b), Peers(t.Context(), b, true)...)
	if len(found) != 2 || !strings.Contains(found[0].Says, "ZooKeeper") ||
		!strings.Contains(found[1].Repair, "default.replication.factor=1") {
		t.Errorf("%+v", found)
	}
}
