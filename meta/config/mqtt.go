package config

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MQTTTopics is the topic config by which a topic claims MQTT topic names.
const MQTTTopics = "mqtt.topics"

// MQTTPacketBytesDefault is the default of millrace.mqtt.packet.bytes.max. It fits the default of max.message.bytes.
const MQTTPacketBytesDefault = 1 << 20

// MQTT holds the settings millrace.mqtt.*.
type MQTT struct {
	Listeners        []MQTTListener
	Login            bool // the broker is secured: passwords are checked, and clients need one or a certificate
	AllowAnonymous   bool // despite Login
	PacketBytesMax   int  // see Broker.MQTTPacketLimit
	PacketBytesSet   bool
	ReceiveMax       uint16
	InflightMax      uint16
	AliasMax         uint16
	KeepAliveMax     uint16 // seconds
	SessionExpiryMax uint32 // seconds
	FiltersMax       int
	SessionsMax      int
	RetainedBytesMax int64
	QueueMessagesMax int
	QueueBytesMax    int64
}

// MQTTListener is one element of millrace.mqtt.listeners.
type MQTTListener struct {
	Scheme string // mqtt, mqtts, ws or wss
	Host   string
	Port   int
}

// Name returns the listener name for ssl.* settings and the audit log. Listeners of one scheme share it.
func (l MQTTListener) Name() string { return strings.ToUpper(l.Scheme) }

// UsesTLS reports whether connections are encrypted.
func (l MQTTListener) UsesTLS() bool { return l.Scheme == "mqtts" || l.Scheme == "wss" }

// UsesWebSocket reports whether packets travel in WebSocket frames.
func (l MQTTListener) UsesWebSocket() bool { return l.Scheme == "ws" || l.Scheme == "wss" }

func (m *MQTT) tlsListeners() (list []Listener) {
	for _, l := range m.Listeners {
		if l.UsesTLS() && !slices.ContainsFunc(list, l.sharesName) {
			list = append(list, Listener{Name: l.Name(), Protocol: "SSL"})
		}
	}
	return list
}

func (l MQTTListener) sharesName(other Listener) bool { return other.Name == l.Name() }

// secureMQTT runs after admin. Like that endpoint, MQTT needs a login as soon as anything else does.
func (p *brokerParser) secureMQTT(b *Broker) {
	b.MQTT.Login, b.MQTT.AllowAnonymous = b.AdminLogin, p.value("millrace.mqtt.allow.anonymous").Bool
	for _, l := range b.MQTT.Listeners {
		if l.UsesTLS() && slices.ContainsFunc(b.Listeners, l.sharesName) {
			p.fault("listeners", "the name "+l.Name()+" belongs to --mqtt "+l.Scheme+"://...: rename the listener")
		}
	}
}

// MQTTClaims yields the filters that a topic with these configs claims.
func MQTTClaims(configs map[string]string) iter.Seq[string] { return splitList(configs[MQTTTopics]) }

func parseMQTTListeners(list []string) (listeners []MQTTListener, err error) {
	for _, text := range list {
		l, address := MQTTListener{Scheme: "mqtt"}, text
		if scheme, rest, ok := strings.Cut(text, "://"); ok {
			l.Scheme, address = strings.ToLower(scheme), rest
		}
		if l.UsesWebSocket() {
			address, _, _ = strings.Cut(address, "/") // every path is served
		} else if l.Scheme != "mqtt" && l.Scheme != "mqtts" {
			return nil, fmt.Errorf("%q has an unsupported scheme; use HOST:PORT, alone or after mqtt://, mqtts://, ws:// or wss://", text)
		}
		l.Host, l.Port, err = splitHostPort(address)
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

func (p *brokerParser) mqtt() MQTT {
	number := func(name string) int64 { return p.value("millrace.mqtt." + name).Number }
	listeners, _ := parseMQTTListeners(p.value("millrace.mqtt.listeners").List) // checked by its definition
	return MQTT{
		Listeners: listeners, PacketBytesMax: int(number("packet.bytes.max")), ReceiveMax: uint16(number("receive.max")),
		AliasMax: uint16(number("alias.max")), KeepAliveMax: uint16(number("keep.alive.max")), SessionExpiryMax: uint32(number("session.expiry.max")),
		FiltersMax: int(number("filters.max")), SessionsMax: int(number("sessions.max")), RetainedBytesMax: number("retained.index.bytes.max"),
		QueueMessagesMax: int(number("queue.messages.max")), QueueBytesMax: number("queue.bytes.max"),
		InflightMax: uint16(number("inflight.max")), PacketBytesSet: p.isSet("millrace.mqtt.packet.bytes.max"),
	}
}

func brokerMQTT() []*Definition {
	listeners := func(v Parsed) error {
		_, err := parseMQTTListeners(v.List)
		return err
	}
	return []*Definition{
		{Name: "millrace.mqtt.listeners", Type: List, Check: listeners, Valid: "[mqtt://, mqtts://, ws:// or wss://]HOST:PORT,...",
			Doc: "The addresses on which to serve MQTT (--mqtt), over TCP or, with ws://, over WebSocket. mqtts:// and wss:// add TLS, as the listeners MQTTS and WSS. Empty for none."},
		{Name: "millrace.mqtt.allow.anonymous", Type: Bool, Default: "false",
			Doc: "Whether a broker with logins or ACLs admits MQTT clients without a password or certificate, as User:ANONYMOUS."},
		limited("millrace.mqtt.packet.bytes.max", Int, strconv.Itoa(MQTTPacketBytesDefault), 16, mqttPacketBytesMax,
			"The largest packet that an MQTT client may send. Unless set, it follows the highest max.message.bytes that was raised for the broker or a topic, up to socket.request.max.bytes. A message must also fit max.message.bytes of its Kafka topic; the topic mqtt is created with room for a value above the default."),
		limited("millrace.mqtt.receive.max", Int, "1000", 1, math.MaxUint16,
			"The Receive Maximum announced to MQTT 5 clients. One with more unreleased QoS 2 messages is disconnected."),
		limited("millrace.mqtt.inflight.max", Int, "1024", 1, 1024,
			"The QoS 1 and 2 messages that are sent to a client ahead of its acknowledgements, unless it states a Receive Maximum, which MQTT 3 cannot. Mosquitto's max_inflight_messages is 20."),
		limited("millrace.mqtt.alias.max", Int, "10", 0, 1024, "The topic aliases of an MQTT 5 connection, in each direction."),
		limited("millrace.mqtt.keep.alive.max", Int, "65535", 1, math.MaxUint16,
			"The longest keep-alive of an MQTT 5 client, in seconds. Below the default it also applies to clients that ask for none."),
		limited("millrace.mqtt.session.expiry.max", Long, "4294967295", 0, math.MaxUint32,
			"How many seconds an offline MQTT session is kept at most, from its next connection on. The default means forever."),
		limited("millrace.mqtt.filters.max", Int, "20000", 1, 100_000,
			"The subscriptions of one MQTT session. Their filters may take 128 bytes for each, and at least 256 KiB together."),
		limited("millrace.mqtt.sessions.max", Int, "1000000", 1, 10_000_000, "The MQTT sessions of the cluster, connected or offline. Further clients are refused."),
		limited("millrace.mqtt.retained.index.bytes.max", Long, "1073741824", 0, math.MaxInt64,
			"The memory for the names of retained MQTT messages, at 512 bytes and its length for each. Further names are stored but not served as retained. The keys of compacted topics have as much again."),
		limited("millrace.mqtt.queue.messages.max", Int, "1000", 0, math.MaxUint16,
			"How many messages of an offline MQTT session are kept beyond their topic's retention. Further ones wait only in their topic, and the session ends if retention deletes them."),
		limited("millrace.mqtt.queue.bytes.max", Long, "268435456", 0, math.MaxInt64,
			"The size of all messages that are kept beyond their topic's retention for offline MQTT sessions. One session may take a sixteenth."),
	}
}

func topicMQTT() *Definition {
	check := func(v Parsed) error {
		for _, filter := range v.List {
			levels := strings.Split(filter, "/")
			if filter == "" || filter[0] == '$' || len(levels) > 200 {
				return fmt.Errorf("%q cannot be claimed: a filter has 1 to 200 levels and does not begin with $", filter)
			}
			if !utf8.ValidString(filter) || strings.ContainsFunc(filter, unicode.IsControl) {
				return fmt.Errorf("%q would match no name: names are UTF-8 without control characters", filter)
			}
			for i, level := range levels {
				if strings.ContainsAny(level, "+#") && level != "+" && (level != "#" || i < len(levels)-1) {
					return fmt.Errorf("%q is not a topic filter: + and # must be whole levels, and # the last", filter)
				}
			}
		}
		return nil
	}
	return &Definition{Name: MQTTTopics, Type: List, Check: check, Valid: "FILTER,...",
		Doc: "The MQTT topic filters whose messages are stored in this topic instead of in mqtt; the most specific filter of all topics wins. MQTT subscribers also get every record of this topic, under its key."}
}
