package cluster

import (
	"errors"
	"fmt"
)

// Level is the feature level of a cluster or a single broker. Nodes write only what every program of that level can read, so
// a node can go back to its previous release until the level is raised.
type Level uint8

// The levels.
const (
	LevelAlone    Level = 1 // a single broker
	LevelCluster  Level = 2 // several brokers
	LevelPacked   Level = 3 // packed appends
	LevelMQTT     Level = 4
	LevelSecurity Level = 5 // users, ACLs, TLS between brokers
	LevelEnforced Level = 6 // what the members enforce; credentials in order of change; MQTT offline queues; transactions

	LevelShareGroups   Level = 7
	LevelStreamsGroups Level = 8
	LevelTiering       Level = 9
	LevelMirror        Level = 10
	LevelKeepAuto      Level = 11              // millrace.keep.compressed=auto in the cluster state; the journal
	LevelLargeState    Level = 12              // commands, audits and snapshots whose cost does not grow with the whole state
	LevelInherited           = LevelLargeState // topics inherit the defaults of a mirror's source

	LevelKafka3Configs Level = 13                 // the topic configs that Kafka 4 has removed
	LevelMoveRate            = LevelKafka3Configs // a reassignment carries its throttle
	LevelRacksFirst          = LevelKafka3Configs // the state machine places replicas in racks that are down
	LevelHealing             = LevelKafka3Configs // maintenance and self-healing
	LevelRequired            = LevelKafka3Configs // RequireLevel, and snapshots of version 7

	LevelStandstills    Level = 14               // the delay of self-healing outlasts a controller
	LevelUnpin                = LevelStandstills // pins can be lifted
	LevelKeepRedundancy       = LevelStandstills // a reassignment does not end with fewer in-sync replicas than it could keep

	LevelSafeAcks    Level = 15            // by default, acks=all needs two copies of three, and an fsync where there is one
	LevelCompression       = LevelSafeAcks // segments are compressed, and replicas get their chunks

	LevelUnpack Level = 16 // copies of an append may differ in their form; compression.type alone decides which batches are kept

	LevelFraming Level = 17 // an append notes that its snappy is framed

	// LevelFloor is the lowest level at which a node serves. Lower ones occur only in stored state, which a start raises,
	// so no feature checks for them.
	LevelFloor = LevelUnpack
	LevelMax   = LevelFraming
)

// ErrLevel is wrapped by the errors of Image.Require.
var ErrLevel = errors.New("run `millrace cluster upgrade` once every node runs this release")

// Require returns nil if the level is reached, and otherwise an error that names the feature and says how to upgrade.
func (i *Image) Require(level Level, feature string) error {
	if i.Level >= level {
		return nil
	}
	return fmt.Errorf("%s needs feature level %d, and the current level is %d: %w", feature, level, i.Level, ErrLevel)
}

// RaiseLevel finalises an upgrade.
type RaiseLevel struct {
	Level Level
}

// AppendCommand implements Command.
func (c RaiseLevel) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindRaiseLevel, commandVersion)
	return append(dst, byte(c.Level))
}

func parseRaiseLevel(r *reader) RaiseLevel { return RaiseLevel{Level: Level(r.Byte())} }

func (c RaiseLevel) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

// run raises the level if every registered member supports it, including those that are down. A standalone broker registers no
// LevelMax, so it is not checked.
func (c RaiseLevel) run(t *transaction) Outcome {
	switch {
	case c.Level == t.next.Level:
		return Outcome{}
	case c.Level < t.next.Level:
		return Outcome{ErrUnsupportedLevel, fmt.Sprintf("the feature level is %d and cannot be lowered to %d", t.next.Level, c.Level)}
	}

	for _, b := range t.next.brokers {
		if t.next.clustered && b.LevelMax < c.Level {
			return Outcome{ErrUnsupportedLevel,
				fmt.Sprintf("broker %d supports feature levels up to %d, not %d: upgrade or remove it first",
					b.NodeID, b.LevelMax, c.Level)}
		}
	}

	t.raiseLevel(c.Level)
	return Outcome{}
}

// raiseLevel sets a higher level, and migrates the state of an existing installation to it.
func (t *transaction) raiseLevel(level Level) {
	if t.next.ClusterID != "" && t.next.Level < LevelUnpack && LevelUnpack <= level {
		t.migrateCompression()
	}
	t.next.Level = level
	t.delta.Brokers = true
}

// RequireLevel accompanies a raise of the level in the log. It changes nothing, but a release that lacks the level cannot parse it. Such a
// release would otherwise replay the later commands by its own rules, and write a snapshot without the level's sections. RaiseLevel
// cannot do this job, since nodes of that release must be able to refuse it.
type RequireLevel struct {
	Level Level
}

// AppendCommand implements Command.
func (c RequireLevel) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindRequireLevel, commandVersion)
	return append(dst, byte(c.Level))
}

func parseRequireLevel(r *reader) RequireLevel {
	level := Level(r.Byte())
	if level > LevelMax {
		r.Fail(fmt.Errorf("the data is at feature level %d and this program supports up to %d", level, LevelMax))
	}
	return RequireLevel{Level: level}
}

func (RequireLevel) apply(*transaction) []byte { return appendOutcomes(nil, []Outcome{{}}) }

// ForceLevel raises the level whatever the members have registered. After a stop of the whole cluster, a recovery or a restore,
// those registrations are an earlier release's, and some may never be renewed. A release that lacks the level cannot parse it.
type ForceLevel struct {
	Level Level
}

// AppendCommand implements Command.
func (c ForceLevel) AppendCommand(dst []byte) []byte {
	return append(dst, kindForceLevel, commandVersion, byte(c.Level))
}

func parseForceLevel(r *reader) ForceLevel { return ForceLevel(parseRequireLevel(r)) }

func (c ForceLevel) apply(t *transaction) []byte {
	if c.Level > t.next.Level {
		t.raiseLevel(c.Level)
	}
	return appendOutcomes(nil, []Outcome{{}})
}
