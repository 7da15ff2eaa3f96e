package mqtt

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	bt "millrace/test/brokertest"
)

// metric returns the value of one of the broker's metrics.
func metric(t testing.TB, b *bt.Broker, name string) float64 {
	t.Helper()
	resp, err := http.Get("http://" + b.AdminAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	found := regexp.MustCompile(`\n` + name + ` (\S+)\n`).FindSubmatch(body)
	if found == nil {
		t.Fatalf("no metric %s", name)
	}
	value, _ := strconv.ParseFloat(string(found[1]), 64)
	return value
}

func TestIdleClientsKeepNothingForEachPartition(t *testing.T) {
	bt.Long(t)
	const clients, partitions = 100, 500
	f := own(t)
	f.broker.CreateTopic(t, "wide", partitions, map[string]string{"mqtt.topics": "wide/#"})
	subscribe := func(i int) *bt.MQTT { return f.client(v3).Subscribe(fmt.Sprint("idle/", i), 1) }
	for i := range 4 { // each loop starts its tails
		subscribe(-1 - i).Ping()
	}
	// The count includes the broker's background work, which varies. A cost for each partition would show in every round.
	for round := 1; ; round++ {
		before := f.broker.MemStat(t, "Mallocs")
		for i := range clients {
			subscribe(round*1000 + i).Ping()
		}
		n := f.broker.MemStat(t, "Mallocs") - before
		if n <= clients*partitions/2 {
			break
		}
		if round == 3 {
			t.Fatalf("%.0f allocations for %d clients beside %d partitions", n, clients, partitions)
		}
	}
	c := subscribe(clients)
	f.produce("wide", record(fmt.Sprint("idle/", clients), "from a claiming topic"))
	c.Expect("idle/100 from a claiming topic q1")
}

// All but the first skip what an earlier one has scanned, and must still find their own messages.
func TestReturningSessionsShareAScan(t *testing.T) {
	const sessions, rounds = 20, 3
	f := own(t, "millrace.net.loops=1", noQueues)
	device := func(i int) string { return fmt.Sprint("dev", i) }
	for i := range sessions {
		f.connect(persistent(v3, device(i)), newSession).Subscribe("+/"+device(i)+"/cmd", 1).Subscribe("#", 0).Disconnect()
	}
	c := f.client(v3)
	_, topic := f.kafka("mqtt")
	for round := range rounds {
		produceNamed(t, f.broker, topic, 50_000, func(i int) string { return "site/" + device(i%100) + "/temp" })
		for i := range sessions {
			c.Publish(message("site/"+device(i)+"/cmd", strconv.Itoa(round), 1))
		}
	}
	before := metric(t, f.broker, "millrace_mqtt_scanned_records_total")
	var back []*bt.MQTT
	for i := range sessions {
		back = append(back, bt.DialMQTT(t, f.addr, v3).Send(bt.MQTTConnect(persistent(v3, device(i)))))
	}
	for i, s := range back {
		s.Expect(oldSession)
		f.expectRange(s, "site/"+device(i)+"/cmd", 0, rounds)
	}
	if n := metric(t, f.broker, "millrace_mqtt_scanned_records_total") - before; n < rounds*50_000 || n > 4*rounds*50_000 {
		t.Errorf("%d sessions scanned %.0f records of %d", sessions, n, rounds*50_000)
	}
}

func TestSessionWithoutQueueingSubscriptionsScansNothing(t *testing.T) {
	f := own(t)
	f.connect(persistent(v3, "s"), newSession).Subscribe("+/dev7/#", 0).Disconnect()
	_, topic := f.kafka("mqtt")
	produceNamed(t, f.broker, topic, 50_000, numbered("site/dev7/"))
	f.client(v3).Publish(retained("r", "x")).Subscribe("r", 1).Expect("r x q1 retain")
	before := metric(t, f.broker, "millrace_mqtt_scanned_records_total")
	f.nothingMore(f.connect(persistent(v3, "s"), oldSession), "site/dev7/cmd")
	if n := metric(t, f.broker, "millrace_mqtt_scanned_records_total") - before; n > 10 {
		t.Errorf("scanned %.0f records", n)
	}
}
