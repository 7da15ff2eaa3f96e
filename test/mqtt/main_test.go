package mqtt

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

const (
	v3, v5     = packet.V311, packet.V5
	newSession = "20 0000*"
	oldSession = "20 0100*"
)

var (
	versions = []packet.Version{v3, v5}
	none     packet.Properties
	common   struct {
		once   sync.Once
		dir    string
		broker *bt.Broker
		err    error
	}
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "12") // most tests wait for timers
	m.Run()
	if common.broker != nil {
		common.broker.End()
	}
	os.RemoveAll(common.dir)
}

// fixture is a broker as one test uses it. Tests that share a broker use topic names and client ids of their own.
type fixture struct {
	*testing.T
	broker *bt.Broker
	addr   string
	conn   *bt.Conn
}

func settings(pairs ...string) map[string]string {
	all := map[string]string{"millrace.mqtt.listeners": "127.0.0.1:0,ws://127.0.0.1:0", "millrace.net.loops": "2"}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

func shared(t *testing.T) *fixture {
	if flag.Lookup("test.count").Value.String() != "1" {
		return own(t)
	}
	t.Parallel()
	common.once.Do(func() {
		common.dir, common.err = os.MkdirTemp("", "mqtttest")
		if common.err == nil {
			common.broker, common.err = bt.Launch(common.dir, settings())
		}
	})
	if common.err != nil {
		t.Fatal(common.err)
	}
	t.Cleanup(func() {
		if !common.broker.Alive() {
			t.Errorf("the broker died:\n%s", common.broker.LogTail(4000))
		}
	})
	return on(t, common.broker)
}

func own(t *testing.T, pairs ...string) *fixture {
	t.Parallel()
	return on(t, bt.Start(t, settings(pairs...)))
}

func on(t *testing.T, b *bt.Broker) *fixture { return &fixture{t, b, b.MQTTAddr(t, "mqtt"), nil} }

func (f *fixture) restart(stop func(testing.TB)) {
	stop(f)
	f.broker.Restart(f)
	f.addr, f.conn = f.broker.MQTTAddr(f, "mqtt"), nil
}

// reconfigure kills the broker and starts it with other settings.
func (f *fixture) reconfigure(pairs ...string) {
	f.broker.Kill(f)
	b, err := bt.Launch(filepath.Dir(f.broker.DataDir), settings(pairs...))
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(b.End)
	*f = *on(f.T, b)
}

func (f *fixture) connect(p packet.Connect, expected ...string) *bt.MQTT {
	f.Helper()
	c := bt.DialMQTT(f, f.addr, p.Version).Send(bt.MQTTConnect(p))
	c.Expect(expected...)
	return c
}

func (f *fixture) client(v packet.Version, properties ...byte) *bt.MQTT {
	f.Helper()
	return f.connect(packet.Connect{Version: v, CleanStart: true, Properties: properties}, newSession)
}

func persistent(v packet.Version, id string) packet.Connect {
	return packet.Connect{Version: v, ClientID: []byte(id), Properties: none.WithNumber(packet.SessionExpiry, 3600)}
}

func withWill(p packet.Connect, name string, properties ...byte) packet.Connect {
	p.Will = new(message(name, "gone", 1, properties...))
	return p
}

func message(name, payload string, qos byte, properties ...byte) packet.Publish {
	return packet.Publish{Name: []byte(name), Payload: []byte(payload), QoS: qos, ID: 1, Properties: properties}
}

func retained(name, payload string, properties ...byte) packet.Publish {
	p := message(name, payload, 1, properties...)
	p.Retain = true
	return p
}

func user(pairs ...string) (list packet.Properties) {
	for i := 0; i < len(pairs); i += 2 {
		list = list.WithUser([]byte(pairs[i]), []byte(pairs[i+1]))
	}
	return list
}

func send(c *bt.MQTT, p packet.Publish) *bt.MQTT { return c.Send(p.Append(nil, c.Version)) }

// disconnected expects the close, in MQTT 5 after a DISCONNECT with a reason.
func (f *fixture) disconnected(c *bt.MQTT, reason string) {
	f.Helper()
	if c.Version == v5 {
		c.Expect("e0 " + reason)
	}
	c.Expect("closed")
}

// nothingMore checks that a subscriber of name has no other message pending, by publishing one that must arrive next.
func (f *fixture) nothingMore(c *bt.MQTT, name string) {
	f.Helper()
	f.client(v3).Publish(message(name, "end", 1))
	c.Expect(name + " end*")
}

// publishRange publishes the numbers in [from, to) with QoS 1, many at a time.
func (f *fixture) publishRange(c *bt.MQTT, name string, from, to int) {
	f.Helper()
	for ; from < to; from += 500 {
		var raw []byte
		count := min(500, to-from)
		for i := range count {
			p := message(name, strconv.Itoa(from+i), 1)
			p.ID += uint16(i)
			raw = p.Append(raw, c.Version)
		}
		c.Send(raw)
		for i := range count {
			c.Expect(fmt.Sprintf("40 %04x", i+1))
		}
	}
}

func (f *fixture) expectRange(c *bt.MQTT, name string, from, to int) {
	f.Helper()
	for i := from; i < to; i++ {
		c.Ack(packet.TypePuback, c.Expect(fmt.Sprintf("%s %d q1*", name, i)).ID)
	}
}

func (f *fixture) kafka(name string) (*bt.Conn, bt.Topic) {
	if f.conn == nil {
		f.conn = bt.Dial(f, f.broker.Addr)
	}
	return f.conn, bt.Topic{Name: name, ID: f.conn.Request(bt.MetadataRequest(name), 12).(*kmsg.MetadataResponse).Topics[0].TopicID}
}

func record(key, value string, headers ...bt.Header) bt.Record {
	return bt.Record{Key: []byte(key), Value: []byte(value), Headers: headers, Timestamp: time.Now().UnixMilli()}
}

func (f *fixture) produce(name string, records ...bt.Record) {
	c, topic := f.kafka(name)
	c.MustProduce(topic, 0, bt.NewBatch(records...))
}

// consume returns what a Kafka client reads under a key.
func (f *fixture) consume(name string, partition int32, key string) (records []bt.Record) {
	c, topic := f.kafka(name)
	for offset, end := int64(0), c.LogEnd(topic, partition); offset < end; {
		for _, r := range c.Records(topic, partition, offset) {
			offset = r.Offset + 1
			if string(r.Key) == key {
				records = append(records, r)
			}
		}
	}
	return records
}

// stored describes the values and headers under a key in partition 0.
func (f *fixture) stored(topic, key string) string {
	text := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return string(b)
	}
	var lines []string
	for _, r := range f.consume(topic, 0, key) {
		line := text(r.Value)
		for _, h := range r.Headers {
			line += " " + h.Key + "=" + text(h.Value)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func (f *fixture) equal(got, want any) {
	f.Helper()
	if got, want := fmt.Sprint(got), fmt.Sprint(want); got != want {
		f.Errorf("got %.300q, want %.300q", got, want)
	}
}
