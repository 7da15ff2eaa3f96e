package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// Traits are the settings of a broker that the state machine's rules depend on.
type Traits struct {
	MinISR   int32 // its default of min.insync.replicas; 0 if it has none, which releases before LevelSafeAcks report as 1
	Cordoned bool  // it accepts no new partitions
	Fsyncs   bool  // its default of flush.messages is 1
}

func appendTraits(dst []byte, t Traits) []byte {
	dst = binary.AppendVarint(dst, int64(t.MinISR))
	dst = fields.AppendBool(dst, t.Cordoned)
	return fields.AppendBool(dst, t.Fsyncs)
}

func (r *reader) traits() Traits {
	return Traits{
		MinISR:   r.Int32(),
		Cordoned: r.Bool(),
		Fsyncs:   r.Bool(),
	}
}

// AlwaysFsynced reports whether a topic is known to have had flush.messages=1 throughout a broker's session. The current value
// alone proves nothing, since it may have been set after a power failure.
func (i *Image) AlwaysFsynced(t *Topic, b *Broker) bool {
	// In a cluster, broker epochs and config versions are both versions of the image, so they tell which came first.
	registered := uint64(b.Epoch)
	if text, ok := t.Configs["flush.messages"]; ok {
		return strings.TrimSpace(text) == "1" && t.ConfigVersion < registered
	}

	if !b.Fsyncs {
		return false
	}
	lastConfigChange := max(t.ConfigVersion, i.BrokerConfigs(AllBrokers).Version, i.BrokerConfigs(b.NodeID).Version)
	return lastConfigChange < registered
}

// RegisterMember is RegisterBroker for a cluster member. It also decides which partitions the restarted broker may still lead.
type RegisterMember struct {
	RegisterBroker
	Traits
	LevelMax Level
	// PreviousEpoch is the registration that this one replaces, 0 if there is none.
	PreviousEpoch int64
	// Intact reports whether the broker's logs have everything that it acknowledged under PreviousEpoch. For the partitions in
	// Except, the opposite is true.
	Intact bool
	Except []model.ShardID
	// Blank means that the broker has none of its logs. They may be on a disk that is not mounted, so if they were the last
	// eligible replicas, only an unclean election abandons them.
	Blank bool
}

// AppendCommand implements Command.
func (c RegisterMember) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindRegisterMember, commandVersion)
	dst = c.appendFields(dst)
	dst = appendTraits(dst, c.Traits)
	dst = append(dst, byte(c.LevelMax))
	dst = binary.AppendVarint(dst, c.PreviousEpoch)
	dst = fields.AppendBool(dst, c.Intact)
	dst = appendList(dst, c.Except, appendShard)
	return fields.AppendBool(dst, c.Blank)
}

func parseRegisterMember(r *reader) RegisterMember {
	return RegisterMember{
		RegisterBroker: parseRegisterBroker(r),
		Traits:         r.traits(),
		LevelMax:       Level(r.Byte()),
		PreviousEpoch:  r.Varint(),
		Intact:         r.Bool(),
		Except:         readList(r, shardBytesMin, r.shard),
		Blank:          r.Bool(),
	}
}

func (c RegisterMember) apply(t *transaction) []byte { return c.run(t).append(nil) }

// run gives the broker a new epoch, and elects leaders where its restart calls for that. The first member of a new cluster also
// sets the feature level.
func (c RegisterMember) run(t *transaction) RegisterBrokerResult {
	previous := t.next.Broker(c.NodeID)
	if previous != nil {
		if previous.Incarnation == c.Incarnation { // The process retries a registration that has succeeded.
			return RegisterBrokerResult{Epoch: previous.Epoch}
		}
		if previous.Epoch != c.PreviousEpoch { //rule: late registration; off: false
			message := fmt.Sprintf("another process registered as broker %d meanwhile", c.NodeID)
			return RegisterBrokerResult{Outcome: Outcome{ErrStaleBroker, message}}
		}
	}
	if c.LevelMax < max(t.next.Level, LevelCluster) {
		return RegisterBrokerResult{Outcome: Outcome{ErrUnsupportedLevel, fmt.Sprintf(
			"the cluster is at feature level %d and this program supports up to %d: install the release that the other nodes run",
			t.next.Level, c.LevelMax)}}
	}

	b, outcome := c.register(t)
	if outcome.Failed() {
		return RegisterBrokerResult{Outcome: outcome}
	}

	t.next.clustered = true
	t.next.Level = max(t.next.Level, LevelCluster)
	if t.before.ClusterID == "" { // A new cluster has no earlier release to go back to.
		t.next.Level = c.LevelMax
	}

	b.Traits = c.Traits
	b.LevelMax = c.LevelMax
	if previous == nil {
		// A new broker is fenced until the controller has its heartbeat. Unfilled asks self-healing to move replicas to it.
		b.Fenced = true
		b.Unfilled = t.next.Level >= LevelHealing && t.next.partitionCount > 0
	} else {
		b.inherit(previous)
	}

	c.reviewEligibility(t)
	t.normalizeAll()
	return RegisterBrokerResult{Epoch: b.Epoch}
}

// inherit copies the state that survives a restart from a broker's previous registration.
func (b *Broker) inherit(previous *Broker) {
	// An intact broker that returns before it was fenced stays in its ISRs, because after a restart of the whole cluster the
	// other brokers may not return.
	b.Fenced = previous.Fenced
	b.Maintenance = previous.Maintenance
	b.Unfilled = previous.Unfilled

	// The declared protections stand until the new run has opened its listeners and declares its own.
	b.Declared = previous.Declared
	b.Enforces = previous.Enforces
	b.Waived = previous.Waived
}

// reviewEligibility disqualifies the restarted broker's replicas that are not intact, and begins a new leader epoch wherever it led.
func (c RegisterMember) reviewEligibility(t *transaction) {
	except := make(map[model.ShardID]bool, len(c.Except))
	for _, id := range c.Except {
		except[id] = true
	}

	isOrWasEligible := func(p *Partition) bool { return p.Eligible(c.NodeID) || slices.Contains(p.LastKnownELR(), c.NodeID) }
	t.editAll(isOrWasEligible, func(d *draft) {
		d.newEpoch = d.Leader == c.NodeID //rule: a restart begins a new leader epoch; off: false

		intact := c.Intact
		if except[d.id] {
			intact = !intact
		}
		if !intact {
			// A replica that may have lost acknowledged records must not lead.
			d.disqualify(c.NodeID) //rule: a replica that lost data is not eligible
		}

		if c.Blank {
			// Without its log, the replica's return must not allow a clean election.
			d.transition.lastKnown = without(d.transition.lastKnown, c.NodeID)
		}
	})
}

// UpdateBroker replaces a broker's traits.
type UpdateBroker struct {
	Broker Session
	Traits
}

// AppendCommand implements Command.
func (c UpdateBroker) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindUpdateBroker, commandVersion)
	dst = appendSession(dst, c.Broker)
	return appendTraits(dst, c.Traits)
}

func parseUpdateBroker(r *reader) UpdateBroker {
	return UpdateBroker{
		Broker: r.session(),
		Traits: r.traits(),
	}
}

func (c UpdateBroker) apply(t *transaction) []byte {
	outcome := t.editBroker(c.Broker, func(b *Broker) { b.Traits = c.Traits })
	t.normalizeAll()
	return appendOutcomes(nil, []Outcome{outcome})
}

// UnregisterBroker removes a broker that has stopped permanently.
type UnregisterBroker struct {
	NodeID int32
}

// AppendCommand implements Command.
func (c UnregisterBroker) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindUnregisterBroker, commandVersion)
	return binary.AppendVarint(dst, int64(c.NodeID))
}

func parseUnregisterBroker(r *reader) UnregisterBroker { return UnregisterBroker{NodeID: r.Int32()} }

func (c UnregisterBroker) apply(t *transaction) []byte {
	return appendOutcomes(nil, []Outcome{c.run(t)})
}

// run removes a fenced broker, and takes it out of every ELR and last known ELR. It stays in the partitions' lists of replicas.
func (c UnregisterBroker) run(t *transaction) Outcome {
	switch b := t.next.Broker(c.NodeID); {
	case b == nil:
		return Outcome{ErrUnknownBroker, fmt.Sprintf("there is no broker %d", c.NodeID)}
	case !b.Fenced:
		return Outcome{ErrInvalidRequest, fmt.Sprintf("broker %d is running: stop it first", c.NodeID)}
	}

	// The broker may have the only complete log of an offline partition.
	for topic := range t.before.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			if p.Leader == NoLeader && slices.Contains(p.Replicas, c.NodeID) && len(without(p.ELR(), c.NodeID)) == 0 {
				return Outcome{ErrInvalidRequest, fmt.Sprintf("%s-%d has no clean replica without broker %d: start that broker, "+
					"run `millrace topic elect --unclean`, or delete the topic", topic.Name, i, c.NodeID)}
			}
		}
	}

	t.next.brokers = slices.DeleteFunc(slices.Clone(t.next.brokers), func(b *Broker) bool { return b.NodeID == c.NodeID })
	t.delta.Brokers = true
	// The required protections depend on a majority of the registered brokers.
	t.updateProtection()

	t.editAll(func(p *Partition) bool { return p.transition != nil }, func(d *draft) {
		d.transition.elr = without(d.ELR(), c.NodeID)
		d.transition.lastKnown = without(d.LastKnownELR(), c.NodeID)
	})
	return Outcome{}
}
