package config

import (
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"millrace/internal/units"
)

// ParseBroker validates the static settings, individually and against each other, and returns them typed. The error reports
// every problem at once, each with the setting, its origin, the reason and, for an unknown setting, the most similar valid
// name.
func ParseBroker(settings Settings) (*Broker, error) { return parseBroker(settings, false /* member */) }

// parseBroker is ParseBroker, but member makes the broker a cluster's node even without peer addresses.
func parseBroker(settings Settings, member bool) (*Broker, error) {
	p := &brokerParser{settings: Settings{}, values: map[string]Parsed{}, bad: map[string]bool{}}
	maps.Copy(p.settings, settings)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		p.adapt(name)
		if s, kept := p.settings[name]; kept {
			p.check(name, s)
		}
	}

	p.fitMemory()
	p.fitRequestQueue()
	p.clustered = member || (len(p.peerAddresses()) > 0 && !p.standsAlone())
	if p.clustered {
		p.fitQuorum()
	}

	b := p.broker()
	b.given = maps.Clone(settings)
	b.settings = p.settings
	b.Notices = p.notices

	resolver := NewResolver(b, nil, nil)
	b.Topic = resolver.Topic(nil)
	b.Upkeep = resolver.Upkeep()
	if len(p.faults) > 0 {
		return nil, join(p.faults)
	}
	return b, nil
}

type brokerParser struct {
	settings  Settings
	values    map[string]Parsed // The settings that are set and valid.
	bad       map[string]bool   // The settings whose invalid value has been reported.
	faults    []error
	notices   []Notice
	clustered bool
}

// check validates one setting on its own, and records either its value or a fault.
func (p *brokerParser) check(name string, s Setting) {
	d := BrokerDefinition(name)
	if d == nil {
		err := unknown(ScopeBroker, name)
		err.Origin = s.Origin
		p.faults = append(p.faults, err)
		return
	}

	v, err := d.parse(s.Value)
	literal := takenLiterally(d, s.Value)
	if err == nil && literal != "" && d.Standing != NoMeaning {
		p.notices = append(p.notices, Notice{Name: clip(name), Origin: s.Origin, Text: literal, Literal: true})
	}
	if err != nil {
		e := *err.(*Error)
		e.Origin = s.Origin
		if _, unclear := units.Config(name, s.Value); literal != "" {
			e.Reason += "; " + literal
		} else if unclear != nil {
			e.Reason += "; " + unclear.Error()
		}
		p.faults = append(p.faults, &e)
		p.bad[name] = true
		return
	}
	p.values[name] = v
}

// value returns the configured value of a setting, or else its default.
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

func (p *brokerParser) number(name string) int64 { return p.value(name).Number }

func (p *brokerParser) isSet(name string) bool {
	_, ok := p.values[name]
	return ok
}

// fault records an error for a setting that passed its own Check but is unusable, usually because of another setting.
func (p *brokerParser) fault(name, reason string) {
	p.faults = append(p.faults, &Error{Kind: KindConflict, Name: name, Reason: reason, Origin: p.settings[name].Origin})
}

// broker builds the typed settings. It goes on after a problem, so that p.faults gets them all.
func (p *brokerParser) broker() *Broker {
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

		MetadataDir:          p.value("metadata.log.dir").Text,
		MetadataSetting:      p.settings["metadata.log.dir"],
		NodeIDSet:            p.isSet("node.id") || p.isSet("broker.id"),
		KRaft:                p.isSet(processRoles),
		AdminListenSet:       p.isSet("millrace.admin.listen"),
		ReplicationFactorSet: p.isSet("default.replication.factor"),
	}

	p.topicDefaults(b)
	p.requestLimits(b)
	p.groups(b)
	p.transactions(b)
	p.quotas(b)
	p.process(b)

	b.Access = p.access(slices.Concat(b.Listeners, b.MQTT.tlsListeners()))
	p.admin(b)
	p.secureMQTT(b)

	p.compare(b)
	return b
}

func (p *brokerParser) topicDefaults(b *Broker) {
	b.NumPartitions = int32(p.number("num.partitions"))
	b.DefaultReplicationFactor = int16(p.number("default.replication.factor"))
	b.AutoCreateTopics = p.value("auto.create.topics.enable").Bool
	b.DeleteTopics = p.value("delete.topic.enable").Bool
	b.RetentionCheckInterval = milliseconds(p.number("log.retention.check.interval.ms"))
	b.DiskFreeBytesMin = p.number("millrace.disk.free.bytes.min")
}

func (p *brokerParser) requestLimits(b *Broker) {
	b.RequestBytesMax = int(p.number("socket.request.max.bytes"))
	b.QueuedRequestBytesMax = p.number("queued.max.request.bytes")
	b.FetchBytesMax = int(p.number("fetch.max.bytes"))
	b.DescribedPartitionsMax = int(p.number("max.request.partition.size.limit"))
	b.FetchSessionSlots = int(p.number("max.incremental.fetch.session.cache.slots"))
	b.ConnectionsMaxIdle = milliseconds(p.number("connections.max.idle.ms"))
	b.ConnectionsMax = int(p.number("max.connections"))
	b.ConnectionsMaxPerAddress = int(p.number("max.connections.per.ip"))
	b.ConnectionsMaxOverrides, _ = parseOverrides(p.value("max.connections.per.ip.overrides").Text)
}

func (p *brokerParser) groups(b *Broker) {
	b.GroupSessionMin = milliseconds(p.number("group.min.session.timeout.ms"))
	b.GroupSessionMax = milliseconds(p.number("group.max.session.timeout.ms"))
	b.GroupInitialDelay = milliseconds(p.number("group.initial.rebalance.delay.ms"))
	b.GroupMembersMax = int(p.number("group.max.size"))
	b.ConsumersMax = int(p.number("group.consumer.max.size"))
	b.ConsumerAssignors = p.value("group.consumer.assignors").List
	b.ConsumerMigration = p.value("group.consumer.migration.policy").Text
	b.ShareMembersMax = int(p.number("group.share.max.size"))
	b.ShareSessionsMax = int(p.number("group.share.max.share.sessions"))
	b.OffsetMetadataMax = int(p.number("offset.metadata.max.bytes"))
	b.OffsetsRetention = milliseconds(p.number("offsets.retention.minutes") * 60_000)
	b.OffsetsCheck = milliseconds(p.number("offsets.retention.check.interval.ms"))
}

func (p *brokerParser) transactions(b *Broker) {
	b.TransactionTimeoutMax = milliseconds(p.number("transaction.max.timeout.ms"))
	b.TransactionalIDExpiration = milliseconds(p.number("transactional.id.expiration.ms"))
	b.TransactionsFlush = p.value("millrace.transactions.flush").Bool
}

func (p *brokerParser) quotas(b *Broker) {
	windows := func(prefix string) Windows {
		return Windows{Number: int(p.number(prefix + "num")), Length: time.Duration(p.number(prefix+"size.seconds")) * time.Second}
	}
	b.QuotaWindows = windows("quota.window.")
	b.MutationWindows = windows("controller.quota.window.")
}

// process fills in millrace's own settings for the broker's process: I/O, memory, the admin token and logging.
func (p *brokerParser) process(b *Broker) {
	b.IOBackend = p.value("millrace.io.backend").Text
	b.RingBytesMin = p.number("millrace.io.ring.bytes.min")
	b.ringBytesMinSet = p.isSet("millrace.io.ring.bytes.min")
	b.NetLoops = int(p.number("millrace.net.loops"))
	b.AdminToken = p.value("millrace.admin.token").Text
	b.AdminWrite = p.value("millrace.admin.write").Bool
	b.ProduceDecodedBytesMax = p.number("millrace.produce.decoded.bytes.max")
	b.ProduceDecodedSet = p.isGiven("millrace.produce.decoded.bytes.max")
	b.Memory = p.memory()
	b.CacheBytes = p.number("millrace.cache.bytes")
	b.OutboundBytesMax = p.number("millrace.net.outbound.bytes.max")
	b.SlowReader = milliseconds(p.number("millrace.net.slow.reader.ms"))
	b.MetaFsync = p.value("millrace.meta.fsync").Bool
	b.ClockCheck = p.value("millrace.clock.check").Bool
	b.LogLevels = logLevels(p.value("millrace.log.level").Text)
	b.LogFormat = p.value("millrace.log.format").Text
}

// compare reports settings that contradict each other. Harmless cases get a notice instead of a fault.
func (p *brokerParser) compare(b *Broker) {
	p.compareGroupBounds()
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		listener, _ := ofListener(name)
		ofController := slices.Contains(p.controllerListenerNames(), strings.ToUpper(listener))
		reason := b.unfit(name, p.values[name].Text)
		switch {
		case reason == "":
		// A file may configure listeners that are not opened here. For a security setting that could be a dangerous typo, unless
		// the listener is one of Kafka's controller listeners.
		case listener != "" && p.settings[name].Lenient && (!protects(name) || ofController):
			p.notice(name, "ignored: "+reason)
		default:
			p.fault(name, reason)
		}
	}

	if b.ConnectionsMax == 0 {
		p.notice("max.connections", "0 lets no client connect; leave it out for no limit")
	}
	if !p.isSet("listeners") && len(b.Listeners) > 0 && !IsLoopback(b.Listeners[0].AdvertisedHost) {
		p.notice("advertised.listeners",
			"only this host can connect, since listeners defaults to loopback; Kafka's default is listeners=PLAINTEXT://:9092")
	}

	if b.GroupSessionMin > b.GroupSessionMax {
		p.fault("group.min.session.timeout.ms", "is above group.max.session.timeout.ms: no member could join")
	}
	if p.number("log.cleaner.min.compaction.lag.ms") > p.number("log.cleaner.max.compaction.lag.ms") {
		p.fault("log.cleaner.min.compaction.lag.ms", "is above log.cleaner.max.compaction.lag.ms: nothing could be compacted in time")
	}
	if b.QueuedRequestBytesMax < int64(b.RequestBytesMax) {
		p.fault("queued.max.request.bytes", "must be at least socket.request.max.bytes, or the largest request would wait forever")
	}
	if b.QueuedRequestBytesMax < b.ProduceDecodedBytesMax {
		p.fault("queued.max.request.bytes",
			"must be at least millrace.produce.decoded.bytes.max, or the largest batch would never be decoded")
	}
}

// nodeID returns node.id, or its older name broker.id if only that is set.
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

// dataDirsMax limits the number of data directories, since each costs memory and goroutines.
const dataDirsMax = 64

// dataDirs returns log.dirs, or else log.dir. The result has at least one element even after a fault, since the caller takes the first.
func (p *brokerParser) dataDirs() []string {
	name := "log.dirs"
	dirs := p.value(name).List
	if !p.isSet(name) {
		name = "log.dir"
		dirs = nonEmpty(p.value(name).Text)
		if p.isSet(processRoles) { // Kafka reads it as a list
			dirs = slices.Collect(splitList(p.value(name).Text))
		}
	}

	if len(dirs) == 0 {
		p.fault(name, "names no directory (a variable that is not set?); give it one or leave it out")
		return []string{""}
	}
	if len(dirs) > dataDirsMax {
		p.fault(name, fmt.Sprintf("names %d directories; the maximum is %d", len(dirs), dataDirsMax))
	}

	seen := map[string]bool{}
	for _, dir := range dirs {
		clean := path.Clean(dir)
		if seen[clean] {
			p.fault(name, fmt.Sprintf("names %s twice: leave one out", clean))
		}
		seen[clean] = true
	}
	return dirs
}

func nonEmpty(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// milliseconds converts n to a Duration. A negative or overflowing n means "never" and yields the longest Duration.
func milliseconds(n int64) time.Duration {
	if n < 0 || n > math.MaxInt64/int64(time.Millisecond) {
		return math.MaxInt64
	}
	return time.Duration(n) * time.Millisecond
}
