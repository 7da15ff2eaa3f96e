package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"millrace/admin"
	"millrace/admin/metrics"
	"millrace/cmd/offline"
	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/internal/hotpath"
	"millrace/internal/logs"
	"millrace/internal/sys"
	"millrace/kafka"
	"millrace/kafka/group"
	"millrace/kafka/offsetstopic"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mirror"
	"millrace/mqtt"
	"millrace/netio"
	"millrace/netio/peer"
	"millrace/node"
	"millrace/node/datadir"
	"millrace/node/membership"
	"millrace/node/partition"
	"millrace/perf"
)

// poolRetainBytes limits the idle buffers that the pool keeps for the next burst. It leaves room for one 64 MiB buffer, the
// default limit for a decompressed batch, which would otherwise be allocated anew for each such batch.
const poolRetainBytes = 96 << 20

// poolRetainBytesPerCPU raises that bound on large hosts, where more requests are in flight at once.
const poolRetainBytesPerCPU = 4 << 20

// Broker is a running broker.
type Broker struct {
	config     *config.Broker
	program    Program
	thresholds hotpath.Thresholds
	log        *slog.Logger
	levels     config.LogLevels // The levels from the settings, before any change by clients.
	ready      atomic.Bool
	synced     atomic.Bool // see caughtUp
	start      starting
	access     accessParts

	admin      *admin.Server
	pool       *perf.Pool
	cache      *tailcache.Cache
	memory     *memoryTrimmer
	dirs       datadir.Set
	machine    *cluster.Machine
	groups     *group.Store
	meta       *meta.Node
	node       *node.Node
	kafka      *kafka.Server
	partitions *partition.Service
	offsets    *offsetstopic.Service
	mirror     *mirror.Service
	mqtt       *mqtt.Server
	net        *netio.Server

	certificates certificates
	objects      objectStore

	stopBootstrapTopics func() // nil unless topics are being created in the background
	flushDefaultLogged  bool   // owned by logFlushConfigs

	// Both are nil on a single broker.
	membership *membership.Agent
	peers      *peer.Network

	// simulate is set by tests to put the engine and the Raft log on a simulated disk.
	simulate func(*engine.Options, *meta.Options)
}

// Program describes the program that embeds the broker.
type Program struct {
	Version string
	Environ []string // NAME=VALUE, for the object store's credentials
	// Compact returns a command that runs engine.Compact, so that compaction runs in a child process.
	Compact func() *exec.Cmd
	// OnWait, if set, is called whenever the reason changes for which Open waits for other nodes, and with nil when the wait is
	// over.
	OnWait func(reason error)
}

// Open starts a broker and returns once clients can connect. It blocks during crash recovery; cancelling ctx aborts the start.
// On an error, everything that was started is closed again.
func Open(ctx context.Context, settings *config.Broker, program Program, log *slog.Logger) (*Broker, error) {
	pool := perf.NewPool(settings.Memory.Fit(max(poolRetainBytes, poolRetainBytesPerCPU*int64(runtime.GOMAXPROCS(0))), 12))
	b := &Broker{config: settings, program: program, log: log, pool: pool, machine: cluster.NewMachine(),
		cache: tailcache.New(settings.CacheBytes), groups: group.NewStore(), thresholds: hotpath.From(ctx)}
	if err := b.open(ctx); err != nil {
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		err = errors.Join(err, b.Close(stopping))
		if without := datadir.YieldMetadataDir(b.config, err); without != nil {
			return Open(ctx, without, program, log)
		}
		return nil, err
	}
	return b, nil
}

func (b *Broker) open(ctx context.Context) error {
	b.config = datadir.WithMetadataDir(b.config)
	if err := b.applyMembership(); err != nil {
		return err
	}
	b.config = b.config.OnHost(hostName)
	b.logNotices(b.config)
	if err := checkListeners(b.config, b.log); err != nil {
		return err
	}
	b.start.stage("opening the data directory")
	if err := b.openAdmin(); err != nil {
		return err
	}
	b.memory = newMemoryTrimmer(b.pool, b.cache, b.log)
	go b.memory.run() // until Close
	if err := b.dirs.Find(ctx, b.config, b.log); err != nil {
		return err
	}
	if err := b.checkProtection(); err != nil {
		return err
	}
	if err := b.openAudit(); err != nil {
		return err
	}
	b.start.stage("recovering")
	if err := b.openStores(ctx); err != nil {
		return err
	}
	if err := cmp.Or(b.checkOrphans(), b.checkEnforced(), b.openObjectStore()); err != nil {
		return err
	}
	endpoints, err := resolvePorts(b.config)
	if err != nil {
		return err
	}
	if b.peers != nil {
		defer b.explainWait(b.whyUnconfirmed)()
	}
	b.start.stage("registering")
	if err := b.join(ctx, endpoints); err != nil {
		return err
	}
	if err := b.prepareAccess(ctx); err != nil {
		return err
	}
	if !b.node.Clustered() { // Before any client can create the same topics with other values.
		b.bootstrapTopics(ctx)
	}
	b.start.stage("opening listeners")
	if err := b.serve(endpoints); err != nil {
		return err
	}
	b.recordProtection()
	if b.node.Clustered() {
		b.start.stage("waiting for the controller")
		if err := b.node.Announce(ctx); err != nil {
			return err
		}
		b.watchProtection(ctx)
		b.bootstrapTopics(ctx)
	}
	b.warnOfReplicaShortage()
	b.warnOfWithheldCodecs()
	b.startBackup()
	b.ready.Store(true)
	return nil
}

// openStores opens engine and Raft group.
func (b *Broker) openStores(ctx context.Context) error {
	metaOptions := meta.Options{
		Dir: b.dirs.StateDir(), NodeID: b.config.NodeID, Sync: b.config.MetaFsync,
		Machines: map[uint8]meta.Machine{offline.ClusterMachine: b.machine, offline.GroupMachine: b.groups},
		Logger:   logs.For(b.log, "meta"), Watch: b.start.watch,

		// A snapshot may fall due before the level is raised, when an earlier release must still be able to read it.
		SnapshotFiles: func() bool { return b.machine.Image().Level >= cluster.LevelLargeState },
	}
	engineOptions := b.dirs.EngineOptions(b.config)
	engineOptions.Cache, engineOptions.Thresholds = b.cache, b.thresholds
	engineOptions.Pool, engineOptions.Logger, engineOptions.Watch = b.pool, logs.For(b.log, "engine"), b.start.watch
	engineOptions.CompactCommand = b.program.Compact
	engineOptions.Workers = newWorkerPool(b.config.Memory.Limit)
	if sys.Simulated && !hotpath.FixedStores(ctx) {
		varyThresholds(&engineOptions, &metaOptions)
	}
	if b.simulate != nil {
		b.simulate(&engineOptions, &metaOptions)
	}
	var err error
	if !b.config.Cluster.Enabled {
		err = b.openAlone(ctx, engineOptions, metaOptions)
	} else if err = b.dirs.Open(ctx, engineOptions); err == nil {
		err = b.enterCluster(ctx, metaOptions)
	}
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, b.giveUp)()
	if err := b.dirs.StartMoves(b.log); err != nil {
		return err
	}
	if b.admin != nil {
		return b.admin.Export(append(b.storeCollectors(), metrics.Meta(b.meta, b.machine), metrics.Pool(b.pool), metrics.Cache(b.cache))...)
	}
	return nil
}

// openAlone opens both stores in parallel, since each waits for its own fsyncs.
func (b *Broker) openAlone(ctx context.Context, engineOptions engine.Options, metaOptions meta.Options) error {
	opened := make(chan error, 1)
	go func() {
		var err error
		b.meta, err = meta.Open(ctx, metaOptions)
		opened <- err
	}()
	err := b.dirs.Open(ctx, engineOptions)
	metaErr := <-opened
	if errors.Is(metaErr, meta.ErrIdentity) {
		metaErr = fmt.Errorf("%w; or start with another --data-dir", metaErr)
	}
	return errors.Join(err, metaErr)
}

// checkOrphans refuses to found a new cluster in directories that hold shards. The new cluster would not know their topics and
// would treat them as deleted.
func (b *Broker) checkOrphans() error {
	if !offline.IsNew(b.machine.Image()) {
		return nil
	}
	return b.dirs.CheckEmpty()
}

// join registers this broker in the cluster and makes its shards follow the cluster state.
func (b *Broker) join(ctx context.Context, endpoints []cluster.Endpoint) error {
	defer context.AfterFunc(ctx, b.giveUp)()
	client := cluster.NewClient(patient{b}, offline.ClusterMachine, b.machine)
	if b.peers == nil {
		if err := b.watchConfigs(ctx); err != nil {
			return err
		}
	}
	if err := node.CheckStaticOffsetsTopic(b.machine.Image(), b.config); err != nil {
		return err
	}
	if err := b.settleLevel(ctx, client); err != nil {
		return err
	}
	if b.peers == nil && !b.dirs.Clean() && b.machine.Image().TopicCount() > 0 {
		// Consumers may have read records that the crash lost. A new leader epoch makes them check for truncation (KIP-320).
		raised, err := client.RaiseLeaderEpochs(ctx, cluster.RaiseLeaderEpochs{NodeID: b.config.NodeID})
		if err = errors.Join(err, raised.Err()); err != nil {
			return fmt.Errorf("raise leader epochs: %w", err)
		}
		if raised.Partitions > 0 {
			b.log.Info("leader epochs raised after an unclean stop", "partitions", raised.Partitions)
		}
	}
	b.node = node.New(node.Options{Bucket: b.objects.bucket, Config: b.config, Advertised: endpoints, Dirs: &b.dirs, Cluster: b.machine,
		Controller: cluster.NewClient(b.meta, offline.ClusterMachine, b.machine),
		Raft:       b.meta, Peers: b.peers, Logger: b.log, Audit: b.access.audit, Thresholds: b.thresholds, Release: b.program.Version,
		AdminURL: b.adminURL()})
	b.node.OnSettings(b.setLogLevels)
	b.machine.OnChange(b.logFlushConfigs)
	if err := b.node.RemoveOrphans(); err != nil {
		return err
	}
	b.avoidUsedProducerIDs()
	registration := cluster.RegisterBroker{ClusterID: b.meta.ClusterID(), NodeID: b.config.NodeID, Rack: b.config.Rack,
		Endpoints: endpoints, Time: time.Now()}
	rand.Read(registration.Incarnation[:])
	if b.node.Clustered() {
		if err := b.node.Join(ctx, client, registration); err != nil {
			return err
		}
		return checkFounder(b.machine.Image())
	}
	b.dirs.SyncRecovered()
	b.warnOfOffsetsBeyondLogs()
	registered, err := client.RegisterBroker(ctx, registration)
	if err = errors.Join(err, registered.Err()); err != nil {
		return fmt.Errorf("register broker: %w", err)
	}
	return nil
}

// serve opens the Kafka and MQTT listeners and starts the services behind them.
func (b *Broker) serve(endpoints []cluster.Endpoint) error {
	network := netio.Options{
		Listeners: b.netListeners(endpoints), Loops: b.config.NetLoops, HandshakeTimeout: b.node.Settings().HandshakeTimeout(),
		FrameBytesMax: b.config.RequestBytesMax, InflightBytesMax: b.config.QueuedRequestBytesMax,
		OutboundBytesMax: b.config.OutboundBytesMax, ConnectionsMax: b.config.ConnectionsMax,
		ConnectionsMaxPerAddress: cmp.Or(b.config.ConnectionsMaxPerAddress, -1), ConnectionsMaxOverrides: b.config.ConnectionsMaxOverrides,
		IdleTimeout: orNever(b.config.ConnectionsMaxIdle), SlowTimeout: b.config.SlowReader, Pool: b.pool, Logger: logs.For(b.log, "netio"),
		Thresholds: b.thresholds, ByLoad: b.config.NetLoops == 0,
	}
	network.EnsureDefaults()
	b.partitions = partition.Start(partition.Options{
		Node: b.node, Logger: logs.For(b.log, "mqtt"), Fences: mqtt.CoordinatorChanged,
	})
	var err error
	b.kafka, err = kafka.New(kafka.Options{
		Node: b.node, Proposer: b.meta, Groups: b.groups, GroupCode: offline.GroupMachine, Partitions: b.partitions,
		Pool: b.pool, Logger: logs.For(b.log, "kafka"), Loops: network.Loops, LogLevels: logs.LevelsOf(b.log),
	})
	if err != nil {
		return err
	}
	network.Handler = b.kafka
	if err := b.openTLS(&network, b.config.AllListeners()); err != nil {
		return err
	}
	network.Listeners = append(network.Listeners, b.localListener()...)
	server, err := netio.Start(network)
	if err != nil {
		return listenHint(err)
	}
	b.node.Health.WatchRequests(func() bool { return server.Metrics().ConnectionsWaiting.Load() > 0 })
	b.net = server
	b.node.OnSettings(b.limitConnections)
	b.machine.OnChange(b.limitAddresses)
	b.offsets = offsetstopic.Start(offsetstopic.Options{
		Node: b.node, Groups: b.groups, Partitions: b.partitions, Logger: logs.For(b.log, "kafka"),
	})
	b.openMirror()
	if err := b.serveMQTT(); err != nil {
		return err
	}
	return b.showAdmin()
}

// orNever turns a disabled timeout into one that never expires.
func orNever(d time.Duration) time.Duration {
	if d <= 0 {
		return math.MaxInt64
	}
	return d
}

// Ready returns nil while the broker serves clients, and otherwise the reason why it does not.
func (b *Broker) Ready() error {
	if b.ready.Load() {
		return cmp.Or(b.Healthy(), b.unusable(), b.node.Disconnected())
	}
	return b.start.why()
}

// caughtUp is like Ready, but also fails until all replicas have been in sync at once. A replica that lags later does not count:
// under overload every node may have one, and a load balancer would be left without any.
func (b *Broker) caughtUp() error {
	if err := b.Ready(); err != nil || b.synced.Load() {
		return err
	}
	if err := b.node.Image().CheckCaughtUp(b.node.ID); err != nil {
		return err
	}
	b.synced.Store(true)
	return nil
}

// unusable returns the findings if the node's disks stall or refuse writes, so that it cannot serve.
func (b *Broker) unusable() error {
	if r := b.node.Health.Report(); r.Unusable(b.node.CutOff()) {
		return errors.New(strings.Join(r.Texts(), "\n"))
	}
	return nil
}

// Healthy returns an error if the Raft log or all data directories have failed, and otherwise nil.
func (b *Broker) Healthy() error {
	if !b.ready.Load() {
		return nil // starting or stopping; the stores may not be there
	}
	if errs, all := b.dirs.Failed(); all {
		return errors.Join(append(errs, b.meta.Failed())...)
	}
	return b.meta.Failed()
}

// Impaired returns the faults under which the broker keeps running: failed data directories, writes that wait for disk space,
// an unusable object store, stalls and clock skew. It returns nil if there are none.
func (b *Broker) Impaired() error {
	if !b.ready.Load() {
		return nil
	}
	errs, _ := b.dirs.Failed()
	for _, s := range b.dirs.Stores() {
		errs = append(errs, s.Waiting())
	}
	for _, text := range b.node.Health.Report().Texts() {
		errs = slices.DeleteFunc(errs, func(err error) bool { return err != nil && strings.HasSuffix(text, err.Error()) })
		errs = append(errs, errors.New(text))
	}
	if err := b.node.StoreTrouble(); err != nil {
		errs = append(errs, fmt.Errorf("object store: %w", err))
	}
	return errors.Join(append(errs, b.node.UnservedFault(), b.meta.Waiting())...)
}

// Addresses returns the address of each listener, with the real port.
func (b *Broker) Addresses() []string {
	all := b.net.Addresses()
	return all[:len(all)-len(b.localListener())]
}

// AdminAddress returns the address of the admin endpoint, or "" if it is disabled.
func (b *Broker) AdminAddress() string {
	if b.admin == nil {
		return ""
	}
	return b.admin.Address()
}

// ClusterID returns the cluster's id.
func (b *Broker) ClusterID() string { return b.meta.ClusterID() }

// AwaitTurn blocks while the cluster cannot spare this broker, for millrace.shutdown.wait.ms at most. The broker keeps serving, and
// the caller must then close it.
func (b *Broker) AwaitTurn() { b.node.AwaitTurn() }

// Close stops the broker. A cluster member first lets its followers catch up, and hands over the partitions that it leads. The
// broker then stops accepting connections and requests, sends the pending responses, uploads the tiered records that no other
// replica will upload, and fsyncs and closes its files. ctx limits only the waits for followers and clients, not the uploads or the
// closing of files.
func (b *Broker) Close(ctx context.Context) error {
	b.start.stage("stopping")
	wasReady := b.ready.Swap(false)
	b.stopBackground()
	began, backsUp := time.Now(), wasReady && b.objects.bucket != nil
	if backsUp {
		b.backUpBeforeLeaving()
	}
	if wasReady {
		b.node.AwaitBacklogs(ctx)
	}
	if b.mqtt != nil {
		b.mqtt.Drain(ctx)
	}
	if wasReady && b.node.Leave(ctx) {
		b.kafka.Linger(ctx)
	}
	// Hide waits for admin requests, and those may be waiting for disk space or for a mirror's promotion. End both waits first.
	b.giveUp()
	if b.mirror != nil {
		b.mirror.Close()
	}
	if b.admin != nil {
		b.admin.Hide()
	}
	var errs []error
	if b.mqtt != nil {
		b.mqtt.Close(ctx)
	}
	if b.offsets != nil {
		b.offsets.Close()
	}
	if b.partitions != nil {
		b.partitions.Close()
	}
	if b.kafka != nil {
		b.kafka.Drain()
	}
	if b.net != nil {
		if err := b.net.Stop(ctx); err != nil {
			b.log.Warn("clients were cut off", "err", err)
		}
	}
	if backsUp {
		b.backUpLast(began)
	}
	if b.kafka != nil {
		b.kafka.Close()
	}
	b.certificates.close()
	b.dirs.StopMoves()
	if b.node != nil {
		b.node.StopPeers()
	}
	if b.membership != nil {
		b.membership.Close()
	}
	if b.meta != nil {
		errs = append(errs, b.meta.Close())
	}
	if b.node != nil {
		b.node.Close()
	}
	if b.objects.bucket != nil {
		b.objects.close()
	}
	errs = append(errs, b.access.close(), b.dirs.Close())
	if b.admin != nil {
		errs = append(errs, b.admin.Close(ctx))
	}
	errs = append(errs, b.dirs.Release())
	if b.memory != nil {
		b.memory.close()
	}
	return errors.Join(errs...)
}

// stopBackground ends the background work that a stopping broker does not need.
func (b *Broker) stopBackground() {
	b.access.stopWatching()
	if b.stopBootstrapTopics != nil {
		b.stopBootstrapTopics()
	}
}

// giveUp aborts all waits for disk space, which would otherwise block a stop or a cancelled start for ever.
func (b *Broker) giveUp() {
	if b.meta != nil {
		b.meta.GiveUp()
	}
	b.dirs.GiveUp()
}
