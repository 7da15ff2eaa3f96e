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

// MQTTTopics is the topic config that lists the MQTT topic filters whose messages are stored in that topic.
const MQTTTopics = "mqtt.topics"

// MQTTAllowedOrigins is the setting that lists the web pages that may use MQTT without a password.
const MQTTAllowedOrigins = "millrace.mqtt.allowed.origins"

// MQTTPacketBytesDefault is the default of millrace.mqtt.packet.bytes.max. It fits the default of max.message.bytes.
const MQTTPacketBytesDefault = 1 << 20

// MQTT holds the settings millrace.mqtt.*.
type MQTT struct {
	Listeners         []MQTTListener
	AllowedOrigins    []string // In the form of NormalOrigin, or "*".
	Login             bool     // The broker is secured: clients need a valid password or a certificate.
	AllowAnonymous    bool     // Admit clients without credentials even if Login is set.
	PacketBytesMax    int      // see Broker.MQTTPacketLimit
	PacketBytesSet    bool
	ReceiveMax        uint16
	InflightMax       uint16
	AliasMax          uint16
	KeepAliveMax      uint16 // seconds
	SessionExpiryMax  uint32 // seconds
	FiltersMax        int
	SessionsMax       int
	RetainedBytesMax  int64
	SessionsBytesMax  int64
	MailboxesBytesMax int64
	QueueMessagesMax  int
	QueueBytesMax     int64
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

// secureMQTT must run after admin. Like the admin endpoint, MQTT requires a login as soon as any other listener does.
func (p *brokerParser) secureMQTT(b *Broker) {
	b.MQTT.Login = b.AdminLogin
	b.MQTT.AllowAnonymous = p.value("millrace.mqtt.allow.anonymous").Bool
	for _, l := range b.MQTT.Listeners {
		if l.UsesTLS() && slices.ContainsFunc(b.Listeners, l.sharesName) {
			p.fault("listeners", "the name "+l.Name()+" belongs to --mqtt "+l.Scheme+"://...: rename the listener")
		}
	}
}

// MQTTClaims yields the filters that a topic with these configs claims.
func MQTTClaims(configs map[string]string) iter.Seq[string] { return splitList(configs[MQTTTopics]) }

// parseMQTTListeners reads elements of the form [SCHEME://]HOST:PORT.
func parseMQTTListeners(list []string) (listeners []MQTTListener, err error) {
	for _, text := range list {
		l := MQTTListener{Scheme: "mqtt"}
		address := text
		if scheme, rest, ok := strings.Cut(text, "://"); ok {
			l.Scheme = strings.ToLower(scheme)
			address = rest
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

// NormalOrigin returns a web origin as browsers write it: in lower case, and without a default port or a final slash.
func NormalOrigin(origin string) string {
	origin = strings.TrimSuffix(strings.ToLower(origin), "/")
	if strings.HasPrefix(origin, "https://") {
		return strings.TrimSuffix(origin, ":443")
	}
	return strings.TrimSuffix(origin, ":80")
}

// parseOrigins reads elements of the form SCHEME://HOST[:PORT], or *. It refuses "null", which any page can make its origin.
func parseOrigins(list []string) (origins []string, _ error) {
	for _, text := range list {
		origin := NormalOrigin(text)
		scheme, host, _ := strings.Cut(origin, "://")
		if origin != "*" && (scheme == "" || host == "" || strings.ContainsAny(host, "/*?#@ ")) {
			return nil, fmt.Errorf("%q is not an origin; use SCHEME://HOST[:PORT] as in the page's address, or * for all pages", text)
		}
		origins = append(origins, origin)
	}
	return origins, nil
}

// mqtt collects the MQTT settings, which have been validated. secureMQTT sets Login and AllowAnonymous later.
func (p *brokerParser) mqtt() MQTT {
	number := func(name string) int64 { return p.value("millrace.mqtt." + name).Number }
	listeners, _ := parseMQTTListeners(p.value("millrace.mqtt.listeners").List) // checked by its definition
	origins, _ := parseOrigins(p.value(MQTTAllowedOrigins).List)
	return MQTT{
		AllowedOrigins:    origins,
		Listeners:         listeners,
		PacketBytesMax:    int(number("packet.bytes.max")),
		PacketBytesSet:    p.isSet("millrace.mqtt.packet.bytes.max"),
		ReceiveMax:        uint16(number("receive.max")),
		InflightMax:       uint16(number("inflight.max")),
		AliasMax:          uint16(number("alias.max")),
		KeepAliveMax:      uint16(number("keep.alive.max")),
		SessionExpiryMax:  uint32(number("session.expiry.max")),
		FiltersMax:        int(number("filters.max")),
		SessionsMax:       int(number("sessions.max")),
		RetainedBytesMax:  number("retained.index.bytes.max"),
		SessionsBytesMax:  p.number(BudgetSessions),
		MailboxesBytesMax: p.number(BudgetMailboxes),
		QueueMessagesMax:  int(number("queue.messages.max")),
		QueueBytesMax:     number("queue.bytes.max"),
	}
}

// brokerMQTT lists the broker settings of MQTT. limited takes the default, the minimum and the maximum.
func brokerMQTT() []*Definition {
	listeners := func(v Parsed) error {
		_, err := parseMQTTListeners(v.List)
		return err
	}
	origins := func(v Parsed) error {
		_, err := parseOrigins(v.List)
		return err
	}
	return []*Definition{
		{Name: "millrace.mqtt.listeners", Type: List, Check: listeners, Valid: "[mqtt://, mqtts://, ws:// or wss://]HOST:PORT,...",
			Doc: "The addresses on which to serve MQTT (--mqtt), over TCP or, with ws://, over WebSocket. " +
				"mqtts:// and wss:// add TLS and use the listener names MQTTS and WSS. If empty, MQTT is off."},
		{Name: "millrace.mqtt.allow.anonymous", Type: Bool, Default: "false",
			Doc: "Whether a broker with logins or ACLs admits MQTT clients without a password or certificate, as User:ANONYMOUS."},
		{Name: MQTTAllowedOrigins, Type: List, Check: origins, Valid: "SCHEME://HOST[:PORT],... or *",
			Doc: "The origins of the web pages that may use MQTT over WebSocket without a password. Clients other than browsers " +
				"need no entry. Nor does a page at the address that it connects to, if that is an IP address, localhost " +
				"or the listener's host."},
		limited("millrace.mqtt.packet.bytes.max", Int, strconv.Itoa(MQTTPacketBytesDefault), 16, mqttPacketBytesMax,
			"The largest packet that an MQTT client may send, in bytes. If not set, it grows with the highest "+
				"max.message.bytes of the broker or any topic, up to socket.request.max.bytes. "+
				"A message must also fit max.message.bytes of its Kafka topic; "+
				"if this setting is above its default, the topic mqtt is created with a limit that fits."),
		limited("millrace.mqtt.receive.max", Int, "1000", 1, math.MaxUint16,
			"The Receive Maximum announced to MQTT 5 clients. A client with more unreleased QoS 2 messages than this is disconnected."),
		limited("millrace.mqtt.inflight.max", Int, "1024", 1, 1024,
			"The maximum number of unacknowledged QoS 1 and 2 messages sent to a client that states no Receive Maximum (MQTT "+
				"3 clients cannot state one). Mosquitto's equivalent, max_inflight_messages, defaults to 20."),
		limited("millrace.mqtt.alias.max", Int, "10", 0, 1024,
			"The maximum number of topic aliases per MQTT 5 connection, in each direction."),
		limited("millrace.mqtt.keep.alive.max", Int, "65535", 1, math.MaxUint16,
			"The longest keep-alive interval allowed for an MQTT 5 client, in seconds. "+
				"A value below the default also applies to clients that ask for no keep-alive."),
		limited("millrace.mqtt.session.expiry.max", Long, "4294967295", 0, math.MaxUint32,
			"The longest time an offline MQTT session is kept, in seconds. A change applies to a session from its next "+
				"connection on. The default means forever."),
		limited("millrace.mqtt.filters.max", Int, "20000", 1, 100_000,
			"The maximum number of subscriptions per MQTT session. The total size of a session's filters is limited to 128 "+
				"bytes times this number, or 256 KiB if that is more."),
		limited("millrace.mqtt.sessions.max", Int, "1000000", 1, 10_000_000,
			"The maximum number of MQTT sessions in the cluster, connected or offline. Further clients are refused."),
		limited("millrace.mqtt.retained.index.bytes.max", Long, "1073741824", 0, math.MaxInt64,
			"The memory limit for the index of retained MQTT messages, in bytes. A topic name uses about 25 bytes, plus what sets it "+
				"apart from its neighbour. From seven eighths of the limit on, retained messages with new names are refused or, "+
				"with QoS 0 and from Kafka, stored but not served. The keys of compacted topics have a separate limit of the same size. "+
				"If not set, it is lowered to fit "+MemoryLimit+"."),
		limited("millrace.mqtt.queue.messages.max", Int, "1000", 0, math.MaxUint16,
			"The maximum number of messages per offline MQTT session that are kept beyond their topic's retention. "+
				"Further messages remain only in their topic, and the session ends if retention deletes them."),
		limited("millrace.mqtt.queue.bytes.max", Long, "268435456", 0, math.MaxInt64,
			"The maximum total size, in bytes, of the messages kept beyond their topic's retention for offline MQTT "+
				"sessions. One session may use a sixteenth of it."),
	}
}

// topicMQTT defines MQTTTopics. It checks only the filters' syntax; the cluster state refuses one that another topic claims.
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
				validWildcard := level == "+" || (level == "#" && i == len(levels)-1)
				if strings.ContainsAny(level, "+#") && !validWildcard {
					return fmt.Errorf("%q is not a topic filter: + and # must be whole levels, and # the last", filter)
				}
			}
		}
		return nil
	}

	return &Definition{Name: MQTTTopics, Type: List, Check: check, Valid: "FILTER,...",
		Doc: "The MQTT topic filters whose messages are stored in this topic instead of the topic mqtt. " +
			"If several topics match, the most specific filter wins. Every record of this topic is also delivered to MQTT " +
			"subscribers, under the name in its mqtt.topic header or else its key."}
}
