package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/node/control"
	"millrace/node/datadir"
	"millrace/node/replication"
)

// A broker goes through Join, Announce and Leave, which keep these invariants:
//
//   - A replica stays eligible across a restart only if it provably has all that it acknowledged. As a leader, it would otherwise
//     make its followers truncate committed records.
//   - Heartbeats begin only once the listeners are open, so that no client is sent to a broker that cannot answer.
//   - A clean stop drains replication before it fences the broker, so that the next leaders have the records of acks=1 too.

const (
	foundersWait = 2 * time.Second         // How long to wait for the other founding nodes to register.
	leaveWait    = 1500 * time.Millisecond // Timeout of each step of a clean stop that needs other nodes.
)

// Clustered reports whether the broker is a member of a cluster rather than standalone.
func (n *Node) Clustered() bool { return n.Peers != nil }

// Join registers the broker with the controller and starts replication. The image must be up to date. Until Join is called, the
// broker leads no partition.
func (n *Node) Join(ctx context.Context, client *cluster.Client, broker cluster.RegisterBroker) error {
	check := n.newRollbackCheck()
	registered, pasts, err := n.register(ctx, client, broker, check)
	// A run that died while it registered may have its command committed only now. No other process can have these endpoints.
	for registered.Code == cluster.ErrStaleBroker && n.registeredAt(broker.Endpoints) {
		registered, pasts, err = n.register(ctx, client, broker, check)
	}
	if err := errors.Join(err, registered.Err()); err != nil {
		return fmt.Errorf("register broker: %w", err)
	}
	if err := n.Dirs.Registered(registered.Epoch); err != nil {
		n.Logger.Warn("registration not recorded: after the next start these replicas have to catch up before they lead", "err", err)
	}

	n.session = cluster.Session{NodeID: n.ID, Epoch: registered.Epoch}
	n.registered.Store(true)
	n.RPC.Join(registered.Epoch)
	n.Control = control.New(control.Options{
		Session:  n.session,
		Config:   n.Config.Cluster,
		Raft:     n.Raft,
		Peers:    n.Peers,
		RPC:      n.RPC,
		Client:   n.Controller,
		Address:  n.peerAddress,
		Shard:    n.reconciler.shard,
		Settings: n.Settings,
		Traits:   n.traits,
		Logger:   n.Logger,
		Pasts:    pasts,
		Diskless: n.Dirs.OnlyStateLeft,
		Heal:     n.Healing.Run,
	})

	// Replication starts between two changes of the cluster state, so that it misses none.
	n.Cluster.Between(func(image *cluster.Image) {
		n.Replication = replication.New(replication.Options{
			Session:          n.session,
			Config:           n.Config.Cluster,
			Peers:            n.Peers,
			Address:          n.peerAddress,
			Shard:            n.reconciler.shard,
			WithRoom:         n.askForRoom,
			Tier:             n.Tier,
			Controller:       n.Controller,
			Logger:           n.Logger,
			Thresholds:       n.Thresholds,
			WindowBytes:      int(n.Config.Memory.Fit(replication.WindowBytesMax, 16)),
			CompressionBytes: n.Config.Memory.Compression,
		})
		n.Replication.Apply(everyTopic(image), n.Settings())
	})
	n.Control.ExtendLogsWith(n.Replication.Extend)
	n.Health.Join(n.Replication, n.session, n.Control.Leased)
	return nil
}

// register replaces the registration that the image has now, and returns what is known of the logs that may be incomplete.
func (n *Node) register(ctx context.Context, client *cluster.Client, broker cluster.RegisterBroker, check *control.RollbackCheck) (
	registered cluster.RegisterBrokerResult, pasts map[model.ShardID]controller.Past, err error) {
	if err := n.fencePreviousRun(ctx, client); err != nil {
		return registered, nil, fmt.Errorf("fence its previous run: %w", err)
	}

	rolledBack := false
	if n.Dirs.Killed() {
		rolledBack = check.RolledBack(ctx, n.Image(), n.ID) //rule: a rollback without a reboot is found; off: false
	}
	registration := cluster.RegisterMember{RegisterBroker: broker, Traits: n.traits(), LevelMax: cluster.LevelMax}
	pasts = map[model.ShardID]controller.Past{}
	n.Cluster.Between(func(image *cluster.Image) { n.addEvidence(&registration, pasts, image, rolledBack) })

	if err := n.Dirs.Registering(registration.PreviousEpoch, broker.Incarnation); err != nil {
		n.Logger.Warn("registration not recorded: if this start is interrupted, these replicas have to catch up before they lead", "err", err)
	}
	registered, err = client.RegisterMember(ctx, registration)
	for errors.Is(err, meta.ErrUnknownOutcome) { // the command is idempotent
		registered, err = client.RegisterMember(ctx, registration)
	}
	return registered, pasts, err
}

func (n *Node) newRollbackCheck() *control.RollbackCheck {
	previous := n.Image().Broker(n.ID)
	return control.NewRollbackCheck(n.RPC, n.reconciler.shard, func(id model.ShardID) bool {
		return previous != nil && n.Dirs.Evidence(id, previous.Epoch) == datadir.Intact
	})
}

// registeredAt reports whether the registration under this broker's id has the given endpoints.
func (n *Node) registeredAt(endpoints []cluster.Endpoint) bool {
	b := n.Image().Broker(n.ID)
	return b != nil && slices.Equal(b.Endpoints, endpoints)
}

// fencePreviousRun takes a broker that is back before the controller has missed it out of its ISRs. A snapshot that was put back
// with its cluster state looks like a crash, and as a leader it would make its followers truncate acknowledged records. If another
// broker does not answer, this one may have the only logs that return, and keeps its place.
func (n *Node) fencePreviousRun(ctx context.Context, client *cluster.Client) error {
	previous := n.Image().Broker(n.ID)
	unfenced := previous != nil && !previous.Fenced
	if !unfenced || !n.Health.PeersServe(ctx) { //rule: a node that returns unfenced leaves its ISRs; off: true
		return nil
	}

	fence := cluster.FenceBrokers{Brokers: []cluster.Session{previous.Session()}, Stopped: true}
	_, err := client.Operate(ctx, fence)
	for errors.Is(err, meta.ErrUnknownOutcome) { // the command is idempotent
		_, err = client.Operate(ctx, fence)
	}
	return err
}

// addEvidence records in r which logs still hold every record that this broker acknowledged in its previous run. No log
// counts after a power cut, even if all of it was fsynced: a wrong bit near its end looks like a torn write, and a leader that was
// short by it would make the others truncate. The logs are compared instead, for which pasts gets what else is known of them.
// No log counts either if the cluster was rolled back.
func (n *Node) addEvidence(r *cluster.RegisterMember, pasts map[model.ShardID]controller.Past, image *cluster.Image, rolledBack bool) {
	previous := image.Broker(n.ID)
	n.newcomer = previous == nil || previous.LevelMax < cluster.LevelCluster
	if previous == nil {
		return
	}
	n.Dirs.AdoptRegistration(previous.Epoch, previous.Incarnation)

	r.Blank = !n.newcomer
	var intact, lost []model.ShardID
	for topic := range image.Topics {
		for i := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			if !slices.Contains(topic.Partitions[i].Replicas, n.ID) {
				continue
			}

			shard := n.Dirs.Shard(id)
			evidence := n.Dirs.Evidence(id, previous.Epoch)
			r.Blank = r.Blank && evidence == datadir.Lost && (shard == nil || !shard.HasLog())
			if rolledBack {
				evidence = datadir.Lost
			}

			whole := evidence == datadir.Intact
			if shard != nil &&
				whole { //rule: logs are compared after a power cut; off: whole || (evidence == datadir.Synced && image.AlwaysFsynced(topic, previous))
				intact = append(intact, id)
				continue
			}

			lost = append(lost, id)
			if shard != nil && image.AlwaysFsynced(topic, previous) {
				pasts[id] = controller.Past{
					Confirmed: evidence == datadir.Synced && topic.Partitions[i].Eligible(n.ID),
					Suspect:   evidence == datadir.Lost || shard.RecoveredShort(),
				}
			}
		}
	}

	// The command lists whichever partitions are fewer, as exceptions.
	r.PreviousEpoch = previous.Epoch
	if len(intact) < len(lost) {
		r.Intact = false
		r.Except = intact
	} else {
		r.Intact = true
		r.Except = lost
	}

	if len(lost) > 0 && r.Blank {
		n.Logger.Warn("the data directory has none of this broker's partitions: they are copied from their leaders, and those without "+
			"another eligible replica stay offline; start on the right --data-dir, or give them up with `millrace topic elect --unclean`",
			"partitions", len(lost))
	} else if len(lost) > 0 && !n.newcomer {
		n.Logger.Warn("replicas may have lost records by a reboot, a remount, a restore, damage or a new disk: they catch up before they lead",
			"partitions", len(lost))
	}
}

// Announce tells the controller that the listeners are open, and returns when the broker is unfenced.
func (n *Node) Announce(ctx context.Context) error {
	n.Control.Start()
	if err := poll(ctx, func() bool { return n.Disconnected() == nil }); err != nil {
		return err
	}

	// Wait for the other founders, or the first topics would get fewer replicas than the cluster has nodes.
	if n.newcomer {
		ctx, cancel := context.WithTimeout(ctx, foundersWait)
		defer cancel()
		_ = poll(ctx, func() bool {
			return !slices.ContainsFunc(n.Raft.Members(), func(m meta.Member) bool { return !n.Image().Live(m.NodeID) })
		})
	}
	return nil
}

// Disconnected returns the reason why a broker that has joined is not a fully working member of its cluster, or nil.
func (n *Node) Disconnected() error {
	image := n.Image()
	switch {
	case !n.Clustered():
		return nil
	case !image.Current(n.session):
		return fmt.Errorf("broker %d was unregistered, or another process registered under its id: stop this one", n.ID)
	case !n.Control.Leased():
		if link := n.Health.Report().ControllerLink; link != "" {
			return errors.New("no contact with a controller: " + link)
		}
		return errors.New("no contact with a controller: " +
			"a majority of the voters must be running and reachable (`millrace cluster status`)")
	case !image.Live(n.ID):
		return fmt.Errorf("broker %d is fenced until the controller gets its heartbeat", n.ID)
	}
	return nil
}

func (n *Node) handsOver() bool {
	return n.Replication != nil && n.Config.Cluster.ControlledShutdown && n.Disconnected() == nil
}

// Leave begins a clean stop by handing Raft and partition leadership to other brokers, and its vote to a learner. It reports
// whether the partitions were handed over.
func (n *Node) Leave(ctx context.Context) bool {
	if !n.handsOver() {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, 3*leaveWait)
	defer cancel()
	transfer, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	_ = n.Raft.TransferLeadership(transfer) // On failure the others elect a leader once the peer port is closed.
	err := n.Raft.Barrier(transfer)
	if err == nil {
		n.Replication.Drain(ctx)
		_, err = n.Controller.Operate(ctx, cluster.FenceBrokers{Brokers: []cluster.Session{n.session}, Stopped: true})
	}
	if err != nil {
		n.Logger.Warn("stopping without a handover: no majority of the voters answers", "err", err)
		return false
	}

	passing, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	if err := n.Raft.PassVote(passing); err != nil {
		n.Logger.Info("stopping before a learner has taken this node's vote", "err", err)
	}

	offline := 0
	for topic := range n.Image().Topics {
		for _, p := range topic.Partitions {
			if p.Leader == cluster.NoLeader && p.Eligible(n.ID) {
				offline++
			}
		}
	}
	if offline > 0 {
		n.Logger.Warn("partitions without another in-sync replica are offline until this broker is back", "partitions", offline)
	}
	return true
}

// StopPeers stops RPC, tiered storage, and the services that Join started.
func (n *Node) StopPeers() {
	defer n.RPC.Close()
	defer n.Tier.Close()
	if n.Replication != nil {
		n.Control.Close()
		n.Replication.Close()
	}
}

func (n *Node) traits() cluster.Traits {
	_, cordoned := n.Dirs.Cordoned(nil)
	defaults := n.Settings().Topic(nil)
	return cluster.Traits{MinISR: int32(defaults.MinInsyncReplicas), Cordoned: cordoned, Fsyncs: defaults.FlushMessages == 1}
}

func (n *Node) peerAddress(nodeID int32) (address string) {
	for _, m := range n.Raft.Members() {
		if m.NodeID == nodeID {
			address = m.Address
		}
	}
	return address
}
