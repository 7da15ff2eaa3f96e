package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
)

// brokerTable lists the broker settings, except the topic defaults, which synonymDefinitions derives from the topic configs.
func brokerTable() []*Definition {
	var list []*Definition
	list = append(list, brokerIdentity()...)
	list = append(list, brokerCluster()...)
	list = append(list, brokerHealing()...)
	list = append(list, brokerMQTT()...)
	list = append(list, brokerTopics()...)
	list = append(list, brokerNetwork()...)
	list = append(list, brokerTLS()...)
	list = append(list, brokerAccess()...)
	list = append(list, brokerQuotas()...)
	list = append(list, brokerGroups()...)
	list = append(list, brokerConsumerGroups()...)
	list = append(list, brokerTier()...)
	list = append(list, brokerMemory()...)
	list = append(list, brokerShareGroups()...)
	_, streams := streamsConfigs()
	list = append(list, streams...)
	list = append(list, brokerOwn()...)
	list = append(list, brokerWithoutEffect()...)
	list = append(list, brokerInternal()...)

	for _, d := range list {
		d.Scope = ScopeBroker
		if d.Standing == 0 {
			d.Standing = Effective
		}
		if d.Importance == 0 {
			d.Importance = Medium
		}
	}
	return list
}

func ranked(importance Importance, d *Definition) *Definition {
	d.Importance = importance
	return d
}

func dynamic(d *Definition) *Definition {
	d.Dynamic = true
	return d
}

// limited defines a numeric setting with the default value and the inclusive range low to high. numbered takes only a minimum.
func limited(name string, t Type, value string, low, high int64, doc string) *Definition {
	check, valid := between(low, high)
	return &Definition{Name: name, Type: t, Default: value, Check: check, Valid: valid, Doc: doc}
}

// brokerIdentity lists the settings of a broker's id, rack, directories and listeners.
func brokerIdentity() []*Definition {
	return []*Definition{
		ranked(High, numbered("node.id", Int, "1", 0, "The id of this broker, which must be unique in the cluster. "+
			"It is stored in the data directory. If it is not set, a new node is assigned a free id when it joins a cluster.")),
		ranked(High, &Definition{Name: "broker.id", Type: Int, Null: true,
			Doc: "The older name of node.id. If both are set they must be equal; -1 means not set."}),
		{Name: "broker.rack", Type: String, Null: true, Doc: "The rack or zone of this broker, which is reported to clients."},
		ranked(High, &Definition{Name: "log.dirs", Type: List, Null: true,
			Doc: "The data directories, one per disk, separated by commas, in any order. " +
				"The one listed first at the first start also holds topic metadata, settings, groups and offsets. " +
				"A new partition goes to the directory with the most free space or, if they have about the same, the fewest " +
				"partitions. A failed directory takes only its own partitions offline. If not set, log.dir is used."}),
		{Name: "metadata.log.dir", Type: String, Null: true,
			Doc: "The directory in which a new node keeps the cluster state, with groups, offsets and transactions. On a volume " +
				"of its own, commits do not wait behind records. It gets no partitions unless it is in log.dirs. " +
				"It is ignored, with a warning, if the node has its state in log.dirs, if the directory is unsuitable, " +
				"or if it comes from a file whose log.dirs --data-dir replaces."},
		{Name: cordonedDirs, Type: List, Default: "", Dynamic: true,
			Doc: "The directories in log.dirs that receive no new partitions. * means all of them, in which case no topic " +
				"can be created. Existing partitions stay and are still served."},
		unlisted(dynamic(numbered("replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807", 1,
			"The rate limit, in bytes per second, for moving partitions between data directories. It does not slow down producers."))),
		ranked(High, &Definition{Name: "log.dir", Type: String, Default: "millrace-data",
			Doc: "The data directory, used if log.dirs is not set. A relative path is resolved against the working directory."}),
		ranked(High, &Definition{Name: "listeners", Type: List, Default: "PLAINTEXT://127.0.0.1:9092",
			Doc: "The addresses to listen on, as NAME://HOST:PORT. An empty host or 0.0.0.0 means every address of the " +
				"machine. An empty host is advertised as the machine's name; 0.0.0.0 needs advertised.listeners."}),
		ranked(High, &Definition{Name: "advertised.listeners", Type: List, Null: true,
			Doc: "The addresses that clients are told to connect to, as NAME://HOST:PORT. " +
				"A client receives the entry for the listener that it connected through. " +
				"A listener without an entry advertises its address in listeners; the default listener advertises localhost."}),
		ranked(Low, &Definition{Name: "listener.security.protocol.map", Type: String,
			Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
			Doc:     "The security protocol of each listener, as NAME:PROTOCOL."}),
	}
}

// brokerTopics lists the settings for creating and deleting topics, and for the background maintenance of their logs.
func brokerTopics() []*Definition {
	rate := func(v Parsed) error {
		if v.Double < 1024 {
			return fmt.Errorf("value must be at least 1024")
		}
		return nil
	}
	return []*Definition{
		limited("num.partitions", Int, "1", 1, 100_000, "The number of partitions for a topic that is created without specifying one."),
		limited("default.replication.factor", Int, "1", 1, math.MaxInt16,
			"The replication factor for a topic that is created without specifying one. "+
				"If it is not set, a cluster uses 3, or the number of brokers if that is less."),
		ranked(High, &Definition{Name: "auto.create.topics.enable", Type: Bool, Default: "true",
			Doc: "Whether a topic is created when a client requests metadata for a topic that does not exist and allows " +
				"automatic creation."}),
		checked(&Definition{Name: BootstrapTopicsName, Type: String, Default: "",
			Doc: "The topics that the broker creates at each start if they do not exist. Existing topics are not changed. " +
				"POLICY is the cleanup.policy; what is left out takes the broker's default."},
			checkBootstrapTopics, "NAME[:PARTITIONS[:REPLICAS[:POLICY]]],..."),
		ranked(High, &Definition{Name: "delete.topic.enable", Type: Bool, Default: "true", Doc: "Whether topics can be deleted."}),
		numbered("log.retention.check.interval.ms", Long, "300000", 1,
			"How often the broker checks for segments that retention should delete."),
		{Name: "log.cleaner.enable", Type: Bool, Default: "true",
			Doc: "Whether log compaction runs. If false, topics with cleanup.policy=compact keep growing."},
		dynamic(numbered("log.cleaner.backoff.ms", Long, "15000", 1, "How often the broker checks for partitions to compact.")),
		dynamic(numbered("log.cleaner.dedupe.buffer.size", Long, "134217728", 1<<20,
			"The memory limit, in bytes, for the keys of one compaction. Each key uses 24 bytes, plus half as much again "+
				"while the key table grows. A partition with more keys is compacted in several passes.")),
		checked(&Definition{Name: "log.cleaner.io.max.bytes.per.second", Type: Double, Default: "1.7976931348623157E308", Dynamic: true,
			Doc: "The rate limit, in bytes per second, for the reads and writes of compaction."}, rate, "[1024,...]"),
		ranked(Low, dynamic(numbered("producer.id.expiration.ms", Int, "86400000", 1,
			"How long a partition keeps the state of an idempotent producer that has stopped sending."))),
		dynamic(numbered("millrace.scrub.period.ms", Long, "1209600000", 0,
			"The time within which the scrubber verifies every stored record, and has damage repaired. It reads each data "+
				"directory twice in that time. 0 turns it off.")),
	}
}

func brokerNetwork() []*Definition {
	overrides := func(v Parsed) error {
		_, err := parseOverrides(v.Text)
		return err
	}
	rate, rateValid := atLeast(1)
	return []*Definition{
		ranked(High, limited("socket.request.max.bytes", Int, "104857600", 1024, math.MaxInt32,
			"The largest request, in bytes. A connection that sends a larger one is closed.")),
		{Name: "queued.max.request.bytes", Type: Long, Default: "268435456",
			Doc: "The memory limit, in bytes, for requests in progress across all connections. " +
				"At the limit, the broker stops reading from sockets until some requests are answered. " +
				"Partly received requests of slow clients may use an extra quarter. " +
				"0 or less means the default, which grows to fit socket.request.max.bytes."},
		proxyDefinition(),
		limited("fetch.max.bytes", Int, "57671680", 1024, math.MaxInt32,
			"The maximum size of a fetch response, in bytes, even if the client asks for more."),
		limited("max.request.partition.size.limit", Int, "2000", 1, math.MaxInt32,
			"The maximum number of partitions in one DescribeTopicPartitions response. The response has a cursor for requesting the rest."),
		{Name: ServeOldClients, Type: Bool, Default: "true", Dynamic: true,
			Doc: "Whether the request versions that Kafka 3.9 served and Kafka 4 has removed (KIP-896) are served. If not, such a " +
				"request closes its connection, with a warning that names the client. `millrace top` lists these clients either way."},
		limited("max.incremental.fetch.session.cache.slots", Int, "1000000", 0, 1_000_000,
			"The maximum number of incremental fetch sessions kept for clients. By default only their memory budget limits them."),
		numbered("connections.max.idle.ms", Long, "600000", -1,
			"How long a connection may be idle before it is closed; -1 keeps it forever."),
		dynamic(limited("max.connections", Int, "2147483647", 0, math.MaxInt32,
			"The maximum number of open connections. The process's limit on open files also applies.")),
		dynamic(limited(perAddressMax, Int, "2147483647", 0, math.MaxInt32, "The maximum number of open connections from one IP address.")),
		checked(&Definition{Name: connectionRate, Type: Int, Default: "2147483647", Dynamic: true, PerListener: true,
			Doc: "The maximum number of new connections per second; further ones wait. " +
				"A burst of this size is allowed after an idle second. " +
				"listener.name.NAME." + connectionRate + ", with the name in lower case, sets an additional limit for one listener."},
			rate, rateValid),
		checked(&Definition{Name: "max.connections.per.ip.overrides", Type: String, Default: "", Dynamic: true,
			Doc: "Overrides of max.connections.per.ip for individual addresses, as ADDRESS:COUNT,ADDRESS:COUNT. " +
				"Host names in the static settings are resolved when those are read; a dynamic value accepts only IP addresses."},
			overrides, "ADDRESS:COUNT,..."),
	}
}

// brokerQuotas lists the settings for measuring clients against their quotas. Their upper limits cap the memory per client.
func brokerQuotas() []*Definition {
	list := []*Definition{
		limited("quota.window.num", Int, "11", 1, 100, "The number of sampling windows, including the current one, over "+
			"which a client's bytes and request time are measured against its quotas."),
		limited("quota.window.size.seconds", Int, "1", 1, 3600,
			"The length of each quota sampling window, in seconds. A client that exceeds its request time quota is throttled "+
				"for at most one window."),
		limited("controller.quota.window.num", Int, "11", 1, 100,
			"The number of sampling windows for controller_mutation_rate. Multiplied by "+
				"controller.quota.window.size.seconds, it gives how many seconds' worth of that quota a client may use "+
				"in one burst."),
		limited("controller.quota.window.size.seconds", Int, "1", 1, 3600,
			"The length of each sampling window for controller_mutation_rate, in seconds. See controller.quota.window.num."),
	}
	for _, d := range list {
		d.Importance = Low
	}
	return list
}

// brokerGroups lists the settings of classic groups, committed offsets and transactions.
func brokerGroups() []*Definition {
	positive, positiveValid := atLeast(1)
	list := []*Definition{
		numbered("group.min.session.timeout.ms", Int, "6000", 0, "The shortest session timeout that a member of a group may ask for."),
		numbered("group.max.session.timeout.ms", Int, "1800000", 0,
			"The longest session timeout that a member of a group may ask for."),
		numbered("group.initial.rebalance.delay.ms", Int, "3000", 0,
			"How long the first rebalance of an empty group waits for more members. "+
				"The wait is extended while members keep joining, up to their rebalance timeout."),
		numbered("group.max.size", Int, "2147483647", 1, "The maximum number of members in a classic group."),
		ranked(High, numbered("offset.metadata.max.bytes", Int, "4096", 0,
			"The maximum length of the metadata string that a client commits with an offset.")),
		ranked(High, numbered("offsets.retention.minutes", Int, "10080", 1,
			"How long committed offsets are kept after their group becomes empty or, if it never had members, after they were committed.")),
		ranked(High, numbered("offsets.retention.check.interval.ms", Long, "600000", 1,
			"How often the coordinator checks for expired offsets.")),
		{Name: "transaction.max.timeout.ms", Type: Int, Default: "900000", Importance: High, Check: positive, Valid: positiveValid,
			Doc: "The longest transaction.timeout.ms that a producer may ask for. " +
				"An open transaction holds up read_committed consumers and MQTT subscribers of its partitions for that " +
				"long at most."},
		{Name: "transactional.id.expiration.ms", Type: Int, Default: "604800000", Importance: High, Check: positive, Valid: positiveValid,
			Doc: "How long a transactional id is kept after its last transaction."},
		{Name: "millrace.transactions.flush", Type: Bool, Default: "true", Importance: High,
			Doc: "Whether transactional records and markers are fsynced before they are acknowledged, on partitions with one " +
				"replica. If false, as in Kafka, a power failure can lose records of a committed transaction."},
	}
	return list
}

// brokerOwn lists the millrace.* settings that belong to no other table.
func brokerOwn() []*Definition {
	backend, backendValid := oneOf("auto", "ring", "posix")
	token := func(v Parsed) error {
		if v.Text != "" && len(v.Text) < 16 {
			return errors.New("fewer than 16 characters can be guessed")
		}
		return nil
	}
	list := []*Definition{
		checked(&Definition{Name: "millrace.io.backend", Type: String, Default: "auto",
			Doc: "How files are written: 'auto' uses io_uring for large appends if the host allows it, 'ring' uses it for " +
				"small appends too, and 'posix' never uses it. Set it to compare backends, or if automatic detection " +
				"chooses wrongly."},
			backend, backendValid),
		limited("millrace.io.ring.bytes.min", Int, strconv.Itoa(ringBytesMinDefault), 1, math.MaxInt32,
			"With millrace.io.backend=auto, the smallest write to one partition, in bytes, that goes through io_uring. "+
				"Unless it is set, XFS uses 8192 where it takes writes without blocking. "+
				"Smaller writes, a follower's writes and writes that must open a file use ordinary system calls. "+
				"The best value depends on the cost of the hand-off to a kernel worker, which `millrace tune` measures."),
		limited("millrace.disk.free.bytes.min", Long, "16777216", 4<<20, 1<<50,
			"The free space, in bytes, below which a data directory takes no more records. The rest is kept for the cluster "+
				"state and the indexes, which deleting records needs. Raise it if other programs write to the same file system."),
		limited("millrace.net.loops", Int, "0", 0, 1024,
			"The number of event loops that serve connections. With 0, Kafka clients use as many as their load needs, "+
				"up to the number of CPUs minus one. With any other value, connections are spread evenly."),
		checked(&Definition{Name: "millrace.admin.listen", Type: String, Default: "127.0.0.1:9644",
			Doc: "The address of the admin page, /metrics, /healthz, /readyz and profiles, as HOST:PORT; " +
				"empty turns them off. With https:// it uses the ssl.* settings under the listener name HTTPS. " +
				"An address other than loopback requires millrace.admin.token, or https:// on a broker with logins."},
			checkAdminAddress, "[https://]HOST:PORT"),
		checked(&Definition{Name: "millrace.admin.token", Type: Password, Default: "", Sensitive: true,
			Doc: "The token that the admin endpoint requires in 'Authorization: " +
				"Bearer TOKEN', and that the admin page prompts for. If empty, no token is required. " +
				"/healthz and /readyz never require it. On a broker with logins it grants access only to /metrics. " +
				"Without https:// it is sent unencrypted."},
			token, "16 characters or more"),
		{Name: "millrace.admin.write", Type: Bool, Default: "false",
			Doc: "Whether the admin endpoint may change topics, their configs and records, broker configs and quotas, produce " +
				"records, and reset and delete groups. If false, the admin endpoint is read-only."},
		{Name: schemaRegistryURL, Type: String, Default: "",
			Doc: "The http:// or https:// address of a schema registry, which the admin page uses to decode Avro, Protobuf " +
				"and JSON Schema records; empty for none. Set it on every node."},
		{Name: schemaRegistryUserInfo, Type: Password, Default: "", Sensitive: true,
			Doc: "USER:PASSWORD for basic authentication at the schema registry; empty for none."},
		limited("millrace.produce.decoded.bytes.max", Long, "67108864", 1<<20, math.MaxInt32,
			"The largest decompressed size of a produced batch, in bytes; a larger batch is refused with MESSAGE_TOO_LARGE. "+
				"If not set, it grows with the topic's max.message.bytes or max.decompressed.message.bytes, up to "+
				"queued.max.request.bytes. A batch counts against queued.max.request.bytes while it is being decoded."),
		{Name: FillOffsetsTopic, Type: Bool, Default: "false", Dynamic: true,
			Doc: "Whether committed offsets and the state of groups are copied to __consumer_offsets in Kafka's format, for " +
				"lag monitors such as Burrow. Give all nodes the same value. It is refused while " +
				"an ordinary topic has that name."},
		limited("millrace.cache.bytes", Long, "67108864", 0, 1<<36,
			"The size, in bytes, of the cache of recent batches that serves caught-up consumers and followers. "+
				"Only partitions with such readers use it, and a batch stays for 20 seconds at most. "+
				"Replays that are compressed again borrow up to half. 0 turns the cache off."),
		limited("millrace.net.outbound.bytes.max", Long, "4194304", 64<<10, math.MaxInt32,
			"How many bytes of unsent responses a connection may have before the broker stops reading its requests. "+
				"A single response may exceed this limit."),
		limited("millrace.net.slow.reader.ms", Long, "60000", 100, math.MaxInt32,
			"How long a client may go without reading any of its pending responses before it is disconnected."),
		{Name: "millrace.clock.check", Type: Bool, Default: "true",
			Doc: "Whether the broker refuses to start if the system clock is more than a day behind the newest records or " +
				"more than a year ahead of them. Retention depends on the clock, so turn this off only if you are sure that " +
				"the clock is correct."},
		{Name: "millrace.meta.fsync", Type: Bool, Default: "true",
			Doc: "Whether changes to topics and settings, and by default records with acks=all, are fsynced before they are acknowledged. " +
				"If false, a power failure may lose the latest changes; killing the process does not."},
	}
	list = append(list, brokerLogging()...)
	for _, d := range list {
		d.Importance = Low
	}
	return list
}

func brokerLogging() []*Definition {
	format, formatValid := oneOf("auto", "text", "json")
	slow, slowValid := between(0, math.MaxInt32)
	return []*Definition{
		checked(&Definition{Name: "millrace.log.level", Type: String, Default: "info", Dynamic: true,
			Doc: "The minimum log level, optionally followed by levels for individual components, as in " +
				"warn,engine=debug."}, logLevel, logLevelValid),
		checked(&Definition{Name: "millrace.log.slow.request.ms", Type: Long, Default: "1000", Dynamic: true,
			Doc: "The duration from which a request is logged as slow, with the time spent in each phase. " +
				"At most one request per second is logged. Time spent waiting for records, or for the client to send or " +
				"receive, is not counted. 0 turns this off."},
			slow, slowValid),
		checked(&Definition{Name: "millrace.log.format", Type: String, Default: "auto",
			Doc: "The log format: 'auto' means text on a terminal and JSON otherwise."}, format, formatValid),
	}
}

// parseOverrides parses ADDRESS:COUNT,... The count follows the last colon, so IPv6 addresses need no brackets.
func parseOverrides(text string) (map[string]int, error) {
	overrides := map[string]int{}
	for element := range splitList(text) {
		address, count, ok := cutLast(element, ':')
		n, isNumber := parseNumber(count, Int)
		if !ok || !isNumber || n < 0 {
			return nil, fmt.Errorf("%q is not ADDRESS:COUNT", element)
		}
		ip, err := parseAddress(address)
		if err != nil {
			return nil, fmt.Errorf("%q is not an address", address)
		}
		overrides[ip] = int(n)
	}
	return overrides, nil
}
