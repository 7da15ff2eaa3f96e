package mqtt

import (
	"fmt"
	"testing"

	"millrace/mqtt/packet"
	"millrace/perf/proc"
	bt "millrace/test/brokertest"
)

// site is a broker as a benchmark uses it.
type site struct {
	*testing.B
	broker *bt.Broker
	mqtt   bt.Topic
}

// BenchmarkUnrelated measures what clients cost a broker that also holds data which they are not owed, and again with ten times
// as much of that data. The ratio should be 2 at most. In the storm case, the number of returning sessions grows instead.
func BenchmarkUnrelated(b *testing.B) {
	for _, c := range []struct {
		name, unit string
		size       int
		measure    func(*site, int) float64
		settings   []string
	}{
		{"compacted-keys", "cpu-ms", 300_000, (*site).subscribeBesideTable, nil},
		{"records-while-away", "cpu-ms", 500_000, func(s *site, n int) float64 { return s.comeBack(100, n) }, nil},
		{"retained-names", "cpu-ms", 10_000, (*site).lookUpRetained, nil},
		{"partitions", "MiB", 100, (*site).idleBesidePartitions, nil},
		{"storm-without-queues", "cpu-ms", 20, func(s *site, n int) float64 { return s.comeBack(n, 5_000_000) }, []string{noQueues}},
	} {
		b.Run(c.name, func(b *testing.B) {
			var costs [2]float64
			for range b.N {
				for i, size := range []int{c.size, 10 * c.size} {
					s := &site{B: b, broker: bt.Start(b, settings(c.settings...))}
					s.mqtt = s.broker.CreateTopic(b, "mqtt", 1, nil)
					s.connect(packet.Connect{Version: v3, CleanStart: true}).Disconnect()
					costs[i] += c.measure(s, size) / float64(b.N)
					s.broker.End()
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(costs[0], fmt.Sprintf("%s-at-%d", c.unit, c.size))
			b.ReportMetric(costs[1], fmt.Sprintf("%s-at-%d", c.unit, 10*c.size))
			b.ReportMetric(costs[1]/costs[0], "ratio")
		})
	}
}

func (s *site) connect(p packet.Connect) *bt.MQTT {
	c := bt.DialMQTT(s, s.broker.MQTTAddr(s, "mqtt"), p.Version).Send(bt.MQTTConnect(p))
	c.Expect("20 0*")
	return c
}

func (s *site) client() *bt.MQTT { return s.connect(packet.Connect{Version: v3, CleanStart: true}) }

// settle returns when the coordinator has read all of mqtt.
func (s *site) settle() {
	c := s.client().Publish(retained("settled", "x")).Subscribe("settled", 0)
	c.Expect("settled x*")
	c.Disconnect()
}

// cpu returns the broker's CPU time for some work, in milliseconds.
func (s *site) cpu(work func()) float64 {
	before, _ := proc.CPUTime(s.broker.Pid)
	work()
	after, err := proc.CPUTime(s.broker.Pid)
	if err != nil {
		s.Fatal(err)
	}
	return (after - before).Seconds() * 1000
}

// subscribeBesideTable measures the first 100 subscribers after a restart.
func (s *site) subscribeBesideTable(keys int) float64 {
	table := s.broker.CreateTopic(s, "table", 1, map[string]string{"mqtt.topics": "n/#", "cleanup.policy": "compact"})
	produceNamed(s, s.broker, table, keys, numbered("n/"))
	s.settle()
	s.broker.Stop(s)
	s.broker.Restart(s)
	return s.cpu(func() {
		for range 100 {
			s.settle()
		}
	})
}

// comeBack measures the return of sessions that are owed one message each, behind unrelated records.
func (s *site) comeBack(sessions, records int) float64 {
	device := func(i int) string { return fmt.Sprint("dev", i) }
	for i := range sessions {
		s.connect(persistent(v3, device(i))).Subscribe("+/"+device(i)+"/cmd", 1).Disconnect()
	}
	produceNamed(s, s.broker, s.mqtt, records, func(i int) string { return "site/" + device(i%1000) + "/temp" })
	publisher := s.client()
	for i := range sessions {
		publisher.Publish(message("site/"+device(i)+"/cmd", "go", 1))
	}
	s.settle()
	addr := s.broker.MQTTAddr(s, "mqtt")
	return s.cpu(func() {
		var back []*bt.MQTT
		for i := range sessions {
			back = append(back, bt.DialMQTT(s, addr, v3).Send(bt.MQTTConnect(persistent(v3, device(i)))))
		}
		for i, c := range back {
			c.Expect(oldSession, "site/"+device(i)+"/cmd go q1")
		}
	})
}

// lookUpRetained measures 500 lookups that find ten names each.
func (s *site) lookUpRetained(names int) float64 {
	name := func(i int) string { return fmt.Sprintf("site/%d/dev%d/config", i%(names/100), i/10) }
	produceNamed(s, s.broker, s.mqtt, names, name, bt.Header{Key: "mqtt.retain", Value: []byte("1")})
	s.settle()
	c := s.client()
	return s.cpu(func() {
		for range 500 {
			c.Subscribe("site/+/dev11/config", 0)
			for range 10 {
				c.Expect("site/*")
			}
		}
	})
}

// idleBesidePartitions measures the growth of the broker's resident memory with 2,000 subscribers.
func (s *site) idleBesidePartitions(partitions int) float64 {
	s.broker.CreateTopic(s, "wide", int32(partitions), map[string]string{"mqtt.topics": "wide/#"})
	s.settle()
	before, addr := metric(s, s.broker, "process_resident_memory_bytes"), s.broker.MQTTAddr(s, "mqtt")
	for i := range 2000 {
		c := bt.DialMQTT(s, addr, v3).Send(bt.MQTTConnect(packet.Connect{Version: v3, CleanStart: true}))
		c.Expect(newSession)
		c.Subscribe(fmt.Sprint("idle/", i), 1)
	}
	return (metric(s, s.broker, "process_resident_memory_bytes") - before) / (1 << 20)
}
