package config

import (
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"
)

// ParseBroker checks the static settings, each alone and against each other, and returns them typed. The
// error names every fault at once: setting, origin, reason, and for an unknown setting the nearest valid
// name.
func ParseBroker(settings Settings) (*Broker, error) { return parseBroker(settings, false) }

func parseBroker(settings Settings, member bool) (*Broker, error) {
	for waived := map[string]string{}; ; {
		b, faults := parseWithout(settings, waived, member)
		if len(faults) == 0 {
			return b, nil
		}
		if !waive(waived, settings, faults) {
			return nil, join(faults)
		}
	}
}

// parseWithout leaves the waived settings out, with a notice of the reason for each.
func parseWithout(settings Settings, waived map[string]string, member bool) (*Broker, []error) {
	p := &brokerParser{settings: Settings{}, values: map[string]Parsed{}, bad: map[string]bool{}}
	maps.Copy(p.settings, settings)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if reason, ok := waived[name]; ok {
			p.notice(name, "ignored: "+reason)
			delete(p.settings, name)
			continue
		}
		p.adapt(name)
		if s, kept := p.settings[name]; kept {
			p.check(name, s)
		}
	}
	p.fitRequestQueue()
	if p.clustered = member || len(p.peerAddresses()) > 0 && !p.standsAlone(); p.clustered {
		p.fitQuorum()
	}
	b := p.broker()
	b.given, b.settings, b.Notices = maps.Clone(settings), p.settings, p.notices
	resolver := NewResolver(b, nil, nil)
	b.Topic, b.Upkeep = resolver.Topic(nil), resolver.Upkeep()
	return b, p.faults
}

type brokerParser struct {
	settings  Settings
	values    map[string]Parsed
	bad       map[string]bool
	faults    []error
	notices   []Notice
	clustered bool
}

func (p *brokerParser) check(name string, s Setting) {
	d := BrokerDefinition(name)
	if d == nil {
		err := unknown(ScopeBroker, name)
		err.Origin = s.Origin
		p.faults = append(p.faults, err)
		return
	}
	v, err := d.parse(s.Value)
	if err != nil {
		e := *err.(*Error)
		e.Origin = s.Origin
		p.faults = append(p.faults, &e)
		p.bad[name] = true
		return
	}
	p.values[name] = v
}

// value returns what is set, or else the default.
func (p *brokerParser) value(name string) Parsed {
	if v, ok := p.values[name]; ok {
		return v
	}
	d := BrokerDefinition(name)
	if d.Null {
		return Parsed{}
	}
	return d.defaultValue()
}

func (p *brokerParser) isSet(name string) bool {
	_, ok := p.values[name]
	return ok
}

// fault reports a setting that is legal alone.
func (p *brokerParser) fault(name, reason string) {
	p.faults = append(p.faults, &Error{Kind: KindConflict, Name: name, Reason: reason, Origin: p.settings[name].Origin})
}

func (p *brokerParser) broker() *Broker {
	number := func(name string) int64 { return p.value(name).Number }
	dirs := p.dataDirs()
	listeners, peerListener := p.listeners()
	b := &Broker{
		NodeID:    p.nodeID(),
		Rack:      p.value("broker.rack").Text,
		DataDir:   dirs[0],
		DataDirs:  dirs,
		Listeners: listeners,
		Cluster:   p.cluster(peerListener),
		MQTT:      p.mqtt(),
		Tier:      p.tier(),

		NodeIDSet:            p.isSet("node.id") || p.isSet("broker.id"),
		KRaft:                p.isSet(processRoles),
		AdminListenSet:       p.isSet("millrace.admin.listen"),
		ReplicationFactorSet: p.isSet("default.replication.factor"),

		NumPartitions:            int32(number("num.partitions")),
		DefaultReplicationFactor: int16(number("default.replication.factor")),
		AutoCreateTopics:         p.value("auto.create.topics.enable").Bool,
		DeleteTopics:             p.value("delete.topic.enable").Bool,

		RequestBytesMax:          int(number("socket.request.max.bytes")),
		QueuedRequestBytesMax:    number("queued.max.request.bytes"),
		FetchBytesMax:            int(number("fetch.max.bytes")),
		DescribedPartitionsMax:   int(number("max.request.partition.size.limit")),
		FetchSessionSlots:        int(number("max.incremental.fetch.session.cache.slots")),
		ConnectionsMaxIdle:       milliseconds(number("connections.max.idle.ms")),
		ConnectionsMax:           int(number("max.connections")),
		ConnectionsMaxPerAddress: int(number("max.connections.per.ip")),

		RetentionCheckInterval: milliseconds(number("log.retention.check.interval.ms")),

		GroupSessionMin:   milliseconds(number("group.min.session.timeout.ms")),
		GroupSessionMax:   milliseconds(number("group.max.session.timeout.ms")),
		GroupInitialDelay: milliseconds(number("group.initial.rebalance.delay.ms")),
		GroupMembersMax:   int(number("group.max.size")),
		ConsumersMax:      int(number("group.consumer.max.size")),
		ConsumerAssignors: p.value("group.consumer.assignors").List,
		ConsumerMigration: p.value("group.consumer.migration.policy").Text,
		ShareMembersMax:   int(number("group.share.max.size")),
		ShareSessionsMax:  int(number("group.share.max.share.sessions")),
		OffsetMetadataMax: int(number("offset.metadata.max.bytes")),
		OffsetsRetention:  milliseconds(number("offsets.retention.minutes") * 60_000),
		OffsetsCheck:      milliseconds(number("offsets.retention.check.interval.ms")),

		TransactionTimeoutMax:     milliseconds(number("transaction.max.timeout.ms")),
		TransactionalIDExpiration: milliseconds(number("transactional.id.expiration.ms")),
		TransactionsFlush:         p.value("millrace.transactions.flush").Bool,

		QuotaWindows:    Windows{int(number("quota.window.num")), time.Duration(number("quota.window.size.seconds")) * time.Second},
		MutationWindows: Windows{int(number("controller.quota.window.num")), time.Duration(number("controller.quota.window.size.seconds")) * time.Second},

		IOBackend:              p.value("millrace.io.backend").Text,
		RingBytesMin:           number("millrace.io.ring.bytes.min"),
		NetLoops:               int(number("millrace.net.loops")),
		AdminToken:             p.value("millrace.admin.token").Text,
		AdminWrite:             p.value("millrace.admin.write").Bool,
		ProduceDecodedBytesMax: number("millrace.produce.decoded.bytes.max"),
		ProduceDecodedSet:      p.isSet("millrace.produce.decoded.bytes.max"),
		CacheBytes:             number("millrace.cache.bytes"),
		OutboundBytesMax:       number("millrace.net.outbound.bytes.max"),
		SlowReader:             milliseconds(number("millrace.net.slow.reader.ms")),
		MetaFsync:              p.value("millrace.meta.fsync").Bool,
		ClockCheck:             p.value("millrace.clock.check").Bool,
		LogLevels:              logLevels(p.value("millrace.log.level").Text),
		LogFormat:              p.value("millrace.log.format").Text,
	}
	b.ConnectionsMaxOverrides, _ = parseOverrides(p.value("max.connections.per.ip.overrides").Text)
	b.Access = p.access(slices.Concat(b.Listeners, b.MQTT.tlsListeners()))
	p.admin(b)
	p.secureMQTT(b)
	p.compare(b)
	return b
}

// compare reports what contradicts itself.
func (p *brokerParser) compare(b *Broker) {
	p.compareGroupBounds()
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		listener, _ := ofListener(name)
		switch reason := b.unfit(name, p.values[name].Text); {
		case reason == "":
		case listener != "" && p.settings[name].Lenient && (!protects(name) || slices.Contains(p.controllerListenerNames(), strings.ToUpper(listener))):
			p.notice(name, "ignored: "+reason)
		default:
			p.fault(name, reason)
		}
	}
	if b.ConnectionsMax == 0 {
		p.notice("max.connections", "0 lets no client connect; leave it out for no limit")
	}
	if !p.isSet("listeners") && len(b.Listeners) > 0 && !IsLoopback(b.Listeners[0].AdvertisedHost) {
		p.notice("advertised.listeners", "only this host can connect, since listeners defaults to loopback; Kafka's default is listeners=PLAINTEXT://:9092")
	}
	if b.GroupSessionMin > b.GroupSessionMax {
		p.fault("group.min.session.timeout.ms", "is above group.max.session.timeout.ms: no member could join")
	}
	if least, most := p.value("log.cleaner.min.compaction.lag.ms").Number, p.value("log.cleaner.max.compaction.lag.ms").Number; least > most {
		p.fault("log.cleaner.min.compaction.lag.ms", "is above log.cleaner.max.compaction.lag.ms: nothing could be compacted in time")
	}
	if b.QueuedRequestBytesMax < int64(b.RequestBytesMax) {
		p.fault("queued.max.request.bytes", "must be at least socket.request.max.bytes, or the largest request would wait forever")
	}
	if b.QueuedRequestBytesMax < b.ProduceDecodedBytesMax {
		p.fault("queued.max.request.bytes", "must be at least millrace.produce.decoded.bytes.max, or the largest batch would never be decoded")
	}
}

func (p *brokerParser) nodeID() int32 {
	id := p.value("node.id").Number
	if p.isSet("broker.id") {
		old := p.value("broker.id").Number
		switch {
		case !p.isSet("node.id"):
			id = old
		case old != id:
			p.fault("broker.id", "differs from node.id: leave it out, or set both to the same id")
		}
		if id < 0 {
			p.fault("broker.id", "must be at least 0")
		}
	}
	return int32(id)
}

// dataDirsMax bounds the data directories: each takes memory and goroutines.
const dataDirsMax = 64

func (p *brokerParser) dataDirs() []string {
	name := "log.dirs"
	dirs := p.value(name).List
	if !p.isSet(name) {
		name = "log.dir"
		if dirs = nonEmpty(p.value(name).Text); p.isSet(processRoles) { // Kafka reads it as a list
			dirs = slices.Collect(splitList(p.value(name).Text))
		}
	}
	if len(dirs) == 0 {
		p.fault(name, "names no directory (a variable that is not set?); give it one or leave it out")
		return []string{""}
	}
	if len(dirs) > dataDirsMax {
		p.fault(name, fmt.Sprintf("names %d directories; %d are possible", len(dirs), dataDirsMax))
	}
	seen := map[string]bool{}
	for _, dir := range dirs {
		if clean := path.Clean(dir); seen[clean] {
			p.fault(name, fmt.Sprintf("names %s twice: leave one out", clean))
		} else {
			seen[clean] = true
		}
	}
	return dirs
}

func nonEmpty(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// milliseconds is the longest duration for what is longer or negative, which mean "never".
func milliseconds(n int64) time.Duration {
	if n < 0 || n > math.MaxInt64/int64(time.Millisecond) {
		return math.MaxInt64
	}
	return time.Duration(n) * time.Millisecond
}
