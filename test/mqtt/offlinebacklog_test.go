package mqtt

import (
	"fmt"
	"testing"

	bt "millrace/test/brokertest"
)

func (f *fixture) awaitOffline(subscriptions, queued, lag, lagMax, overtaken int) {
	f.Helper()
	const pattern = `offline_lag_max_records %d\n.*offline_lag_records %d\n.*offline_overtaken_sessions %d\n` +
		`.*offline_queued_messages %d\n.*offline_subscriptions %d\n`
	awaitAdmin(f.T, f.broker, "/metrics", fmt.Sprintf(pattern, lagMax, lag, overtaken, queued, subscriptions))
}

func (f *fixture) deleteRecords(name string, before int64) {
	conn, topic := f.kafka(name)
	conn.Request(bt.DeleteRecordsRequest(topic, 0, before), 1)
}

func TestOfflineBacklogFollowsTheLogs(t *testing.T) {
	f := own(t, noQueues)
	publisher := f.client(v3)
	f.connect(persistent(v5, "early"), newSession).Subscribe("#", 1).Subscribe("$kafka/mqtt/#", 1).Disconnect()
	f.connect(persistent(v5, "owed nothing"), newSession).Subscribe("#", 0).Subscribe("$share/g/b", 1).Disconnect()
	f.connect(persistent(v5, "orders"), newSession).Subscribe("$kafka/orders/#", 1).Disconnect()
	f.publishRange(publisher, "a", 0, 9)
	late := f.connect(persistent(v5, "late"), newSession).Subscribe("a", 1)
	f.publishRange(publisher, "a", 9, 10)
	late.Expect("a 9 q1")
	late.Disconnect()
	f.awaitOffline(6, 1, 10, 10, 0)

	f.broker.CreateTopic(t, "orders", 1, nil)
	f.produce("orders", record("k", "v"))
	f.broker.CreateTopic(t, "claimed", 2, map[string]string{"mqtt.topics": "c"})
	f.publishRange(publisher, "c", 0, 100)
	f.deleteRecords("mqtt", 4)
	f.awaitOffline(6, 1, 106+100+1, 106, 1)
	f.restart(f.broker.Kill)
	f.connect(persistent(v5, "early"), newSession)
	f.awaitOffline(4, 1, 100+1, 100, 0)
}

func TestOfflineBacklogOfPartitionOnAnotherNode(t *testing.T) {
	cluster, coordinator, third := startApart(t)
	third.connect(persistent(v5, "away"), newSession).Subscribe("a", 1).Disconnect()
	third.publishRange(third.client(v3), "a", 0, 1010)
	coordinator.awaitCopies(1000)
	on(t, cluster.Node(2).Broker).deleteRecords("mqtt", 1004)
	coordinator.awaitOffline(1, 0, 1006, 1006, 1)
	awaitAdmin(t, third.broker, "/api/mqtt", `"offline_lag":1006,"offline_lag_max":1006,"offline_overtaken":1,.*"away".*"lag":1006`)
}
