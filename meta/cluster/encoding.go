package cluster

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// Command is one of the commands of this package.
type Command interface {
	// AppendCommand appends the encoded command to dst.
	AppendCommand(dst []byte) []byte
	apply(t *transaction) []byte
}

// The command kinds as stored in the log. They must never be renumbered. Kind 29 is in storeclaim.go, and 30 to 34 are in mirrorcodec.go.
const (
	kindRegisterBroker byte = iota + 1
	kindCreateTopics
	kindDeleteTopics
	kindCreatePartitions
	kindAlterConfigs
	kindAllocateProducerIDs
	kindRaiseLeaderEpochs
	kindAlterQuotas

	// From LevelCluster on.
	kindRegisterMember
	kindUpdateBroker
	kindUnregisterBroker
	kindFenceBrokers
	kindUnfenceBrokers
	kindAlterISR
	kindResignReplicas
	kindPreferLeaders
	kindElectLeaders
	kindReassignPartitions
	kindRaiseLevel

	// From LevelSecurity on.
	kindAlterUsers
	kindAlterACLs

	// From LevelEnforced on.
	kindDeclareProtection
	// From LevelTiering on.
	kindCommitTier byte = 23
	kindForgetTier byte = 24
	// From LevelMoveRate on.
	kindReassignThrottled byte = 35
	// From LevelHealing on.
	kindSetMaintenance byte = 36
	kindHeal           byte = 37
	// From LevelRequired on.
	kindRequireLevel byte = 38
	// From LevelStandstills on.
	kindStandstills byte = 39
	kindUnpin       byte = 40
	// At any level below LevelFloor.
	kindForceLevel byte = 41
)

// commandVersion is the version of every command so far.
const commandVersion = 1

type commandKind struct {
	name  string
	parse func(*reader) Command
}

// parsedBy returns the entry of commandKinds for a parser. Errors call the command by the name of its Go type.
func parsedBy[C Command](parse func(*reader) C) commandKind {
	return commandKind{
		name:  reflect.TypeFor[C]().Name(),
		parse: func(r *reader) Command { return parse(r) },
	}
}

var commandKinds = map[byte]commandKind{
	kindRegisterBroker:      parsedBy(parseRegisterBroker),
	kindCreateTopics:        parsedBy(parseCreateTopics),
	kindDeleteTopics:        parsedBy(parseDeleteTopics),
	kindCreatePartitions:    parsedBy(parseCreatePartitions),
	kindAlterConfigs:        parsedBy(parseAlterConfigs),
	kindAllocateProducerIDs: parsedBy(parseAllocateProducerIDs),
	kindRaiseLeaderEpochs:   parsedBy(parseRaiseLeaderEpochs),
	kindAlterQuotas:         parsedBy(parseAlterQuotas),
	kindRegisterMember:      parsedBy(parseRegisterMember),
	kindUpdateBroker:        parsedBy(parseUpdateBroker),
	kindUnregisterBroker:    parsedBy(parseUnregisterBroker),
	kindFenceBrokers:        parsedBy(parseFenceBrokers),
	kindUnfenceBrokers:      parsedBy(parseUnfenceBrokers),
	kindAlterISR:            parsedBy(parseAlterISR),
	kindResignReplicas:      parsedBy(parseResignReplicas),
	kindPreferLeaders:       parsedBy(parsePreferLeaders),
	kindElectLeaders:        parsedBy(parseElectLeaders),
	kindReassignPartitions:  parsedBy(parseReassignPartitions),
	kindRaiseLevel:          parsedBy(parseRaiseLevel),
	kindAlterUsers:          parsedBy(parseAlterUsers),
	kindAlterACLs:           parsedBy(parseAlterACLs),
	kindDeclareProtection:   parsedBy(parseDeclareProtection),
	kindCommitTier:          parsedBy(parseCommitTier),
	kindForgetTier:          parsedBy(parseForgetTier),
	kindClaimStore:          parsedBy(parseClaimStore),
	kindStartMirror:         parsedBy(parseStartMirror),
	kindSyncMirrorTopics:    parsedBy(parseSyncMirrorTopics),
	kindSetMirrorState:      parsedBy(parseSetMirrorState),
	kindNoteMirror:          parsedBy(parseNoteMirror),
	kindSyncMirrorAccess:    parsedBy(parseSyncMirrorAccess),
	kindReassignThrottled:   parsedBy(parseReassignThrottled),
	kindSetMaintenance:      parsedBy(parseSetMaintenance),
	kindHeal:                parsedBy(parseHeal),
	kindRequireLevel:        parsedBy(parseRequireLevel),
	kindStandstills:         parsedBy(parseStandstills),
	kindUnpin:               parsedBy(parseUnpin),
	kindForceLevel:          parsedBy(parseForceLevel),
}

// AppendCommand implements Command.
func (c RegisterBroker) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindRegisterBroker, commandVersion)
	return c.appendFields(dst)
}

func (c RegisterBroker) appendFields(dst []byte) []byte {
	dst = fields.AppendText(dst, c.ClusterID)
	return appendBroker(dst, &Broker{
		NodeID:      c.NodeID,
		Rack:        c.Rack,
		Incarnation: c.Incarnation,
		Endpoints:   c.Endpoints,
		Registered:  c.Time,
	})
}

func parseRegisterBroker(r *reader) RegisterBroker {
	clusterID := r.Text()
	b := r.broker()
	return RegisterBroker{
		ClusterID:   clusterID,
		NodeID:      b.NodeID,
		Rack:        b.Rack,
		Incarnation: b.Incarnation,
		Endpoints:   b.Endpoints,
		Time:        b.Registered,
	}
}

// appendAssignments writes the count plus one, or 0 for nil: nil asks for automatic placement, whereas an empty list is refused.
func appendAssignments(dst []byte, assignments [][]int32) []byte {
	if assignments == nil {
		return append(dst, 0)
	}
	dst = binary.AppendUvarint(dst, uint64(len(assignments))+1)
	for _, replicas := range assignments {
		dst = appendInts(dst, replicas)
	}
	return dst
}

// appendPlanned ends a command with a flag for each topic. If none is set it writes nothing, as the levels below LevelHealing require.
func appendPlanned[T any](dst []byte, topics []T, planned func(T) bool) []byte {
	if slices.ContainsFunc(topics, planned) {
		for _, t := range topics {
			dst = fields.AppendBool(dst, planned(t))
		}
	}
	return dst
}

// assignments reads what appendAssignments wrote.
func (r *reader) assignments() [][]int32 {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	n--
	if n > uint64(len(r.Rest())) {
		r.Fail(fields.ErrTruncated)
		return nil
	}

	list := make([][]int32, n)
	for i := range list {
		list[i] = r.ints()
	}
	return list
}

// AppendCommand implements Command.
func (c CreateTopics) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindCreateTopics, commandVersion)
	dst = appendTime(dst, c.Time)
	dst = binary.AppendUvarint(dst, uint64(len(c.Topics)))
	for i := range c.Topics {
		t := &c.Topics[i]
		dst = append(dst, t.ID[:]...)
		dst = fields.AppendText(dst, t.Name)
		dst = binary.AppendVarint(dst, int64(t.Partitions))
		dst = binary.AppendVarint(dst, int64(t.ReplicationFactor))
		dst = appendAssignments(dst, t.Assignments)
		dst = appendMap(dst, t.Configs)
	}
	return appendPlanned(dst, c.Topics, func(t NewTopic) bool { return t.Planned })
}

func parseCreateTopics(r *reader) CreateTopics {
	c := CreateTopics{Time: r.time()}
	// Count takes the least encoded size of a topic, by which it refuses a corrupt count.
	c.Topics = make([]NewTopic, r.Count(len(model.TopicID{})+5))
	for i := range c.Topics {
		t := &c.Topics[i]
		t.ID = r.ID()
		t.Name = r.Text()
		t.Partitions = r.Int32()
		t.ReplicationFactor = int16(r.Int32())
		t.Assignments = r.assignments()
		t.Configs = r.strings()
	}

	if len(r.Rest()) > 0 { // See appendPlanned.
		for i := range c.Topics {
			c.Topics[i].Planned = r.Bool()
		}
	}
	return c
}

// AppendCommand implements Command.
func (c DeleteTopics) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindDeleteTopics, commandVersion)
	dst = binary.AppendUvarint(dst, uint64(len(c.IDs)))
	for _, id := range c.IDs {
		dst = append(dst, id[:]...)
	}
	return dst
}

func parseDeleteTopics(r *reader) DeleteTopics {
	c := DeleteTopics{IDs: make([]model.TopicID, r.Count(len(model.TopicID{})))}
	for i := range c.IDs {
		c.IDs[i] = r.ID()
	}
	return c
}

// AppendCommand implements Command.
func (c CreatePartitions) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindCreatePartitions, commandVersion)
	dst = binary.AppendUvarint(dst, uint64(len(c.Topics)))
	for i := range c.Topics {
		t := &c.Topics[i]
		dst = fields.AppendText(dst, t.Topic)
		dst = binary.AppendVarint(dst, int64(t.Count))
		dst = appendAssignments(dst, t.Assignments)
	}
	return appendPlanned(dst, c.Topics, func(t NewPartitions) bool { return t.Planned })
}

func parseCreatePartitions(r *reader) CreatePartitions {
	// Count takes the least encoded size of a topic, by which it refuses a corrupt count.
	c := CreatePartitions{Topics: make([]NewPartitions, r.Count(3))}
	for i := range c.Topics {
		c.Topics[i] = NewPartitions{
			Topic:       r.Text(),
			Count:       r.Int32(),
			Assignments: r.assignments(),
		}
	}

	if len(r.Rest()) > 0 { // See appendPlanned.
		for i := range c.Topics {
			c.Topics[i].Planned = r.Bool()
		}
	}
	return c
}

// AppendCommand implements Command.
func (c AlterConfigs) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAlterConfigs, commandVersion)
	dst = binary.AppendUvarint(dst, uint64(len(c.Resources)))
	for i := range c.Resources {
		r := &c.Resources[i]
		dst = append(dst, byte(r.Kind))
		dst = fields.AppendText(dst, r.Name)
		dst = binary.AppendVarint(dst, int64(r.Broker))
		dst = binary.AppendUvarint(dst, r.Version)
		dst = appendMap(dst, r.Configs)
	}
	return dst
}

func parseAlterConfigs(r *reader) AlterConfigs {
	c := AlterConfigs{Resources: make([]ResourceConfigs, r.Count(5))}
	for i := range c.Resources {
		c.Resources[i] = ResourceConfigs{
			Kind:    ResourceKind(r.Byte()),
			Name:    r.Text(),
			Broker:  r.Int32(),
			Version: r.Uvarint(),
			Configs: r.strings(),
		}
	}
	return c
}

// AppendCommand implements Command.
func (c AllocateProducerIDs) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAllocateProducerIDs, commandVersion)
	return binary.AppendVarint(dst, int64(c.Count))
}

func parseAllocateProducerIDs(r *reader) AllocateProducerIDs {
	return AllocateProducerIDs{Count: r.Int32()}
}

// AppendCommand implements Command.
func (c RaiseLeaderEpochs) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindRaiseLeaderEpochs, commandVersion)
	return binary.AppendVarint(dst, int64(c.NodeID))
}

func parseRaiseLeaderEpochs(r *reader) RaiseLeaderEpochs {
	return RaiseLeaderEpochs{NodeID: r.Int32()}
}

// ParseCommand decodes one command and does not retain src. It accepts arbitrary input, and returns a descriptive error for a
// malformed command or an unknown kind or version.
func ParseCommand(src []byte) (Command, error) {
	r := &reader{fields.New(src)}
	kind := r.Byte()
	version := r.Byte()

	name := commandKinds[kind].name
	switch {
	case r.Err() != nil:
		return nil, fmt.Errorf("parse command: %w", r.Err())
	case name == "":
		return nil, fmt.Errorf("parse command: kind %d is unknown to this program: it was written by a newer one", kind)
	case version != commandVersion:
		return nil, fmt.Errorf("parse command: version %d of %s is unknown (this program knows %d): it was written by a newer one",
			version, name, commandVersion)
	}

	c := commandKinds[kind].parse(r)
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("parse %s: %w", name, err)
	}
	return c, nil
}
