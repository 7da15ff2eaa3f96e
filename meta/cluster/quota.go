package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
)

// Limits of quotas.
const (
	// QuotaEntitiesMax limits the number of entities with quotas, since a client can set quotas for any name.
	QuotaEntitiesMax = 10_000
	// QuotaNameBytesMax is the maximum length of a user name or client ID in a quota entity.
	QuotaNameBytesMax = 256
)

// QuotaKey is a kind of quota.
type QuotaKey uint8

// The keys as stored in the log and in snapshots. They must never be renumbered.
const (
	ProducerByteRate QuotaKey = iota
	ConsumerByteRate
	RequestPercentage
	ControllerMutationRate
	ConnectionCreationRate
	quotaKeys
)

// String returns the name of the key in the protocol.
func (k QuotaKey) String() string {
	names := [quotaKeys]string{
		"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate",
	}
	if k >= quotaKeys {
		return ""
	}
	return names[k]
}

// Quotas holds the quotas of one entity, indexed by QuotaKey. 0 means that the quota is not set.
type Quotas [quotaKeys]float64

// The kinds of entity parts, which are indexes into a QuotaEntity.
const (
	QuotaUser = iota
	QuotaClientID
	QuotaIP
	quotaParts
)

// QuotaPartName returns the name of a kind of part in the protocol.
func QuotaPartName(kind int) string { return [quotaParts]string{"user", "client-id", "ip"}[kind] }

// QuotaPart selects the users, client IDs or IP addresses that an entity applies to.
type QuotaPart struct {
	Match QuotaMatch
	Name  string // for QuotaNamed
}

// QuotaMatch says how a QuotaPart matches.
type QuotaMatch uint8

// The matches.
const (
	QuotaAny     QuotaMatch = iota // the entity has no such part
	QuotaDefault                   // matches every name that has no quota of its own
	QuotaNamed
)

// QuotaEntity identifies the clients that a set of quotas applies to.
type QuotaEntity [quotaParts]QuotaPart

func compareQuotaEntities(a, b QuotaEntity) int {
	for i := range a {
		if c := cmp.Or(cmp.Compare(a[i].Match, b[i].Match), cmp.Compare(a[i].Name, b[i].Name)); c != 0 {
			return c
		}
	}
	return 0
}

// QuotaSetting sets one quota; 0 removes it.
type QuotaSetting struct {
	Key   QuotaKey
	Value float64
}

// QuotaChange atomically changes the quotas of one entity.
type QuotaChange struct {
	Entity QuotaEntity
	Set    []QuotaSetting
}

// AlterQuotas changes quotas; each entity has a result of its own, in the same order.
type AlterQuotas struct {
	Changes []QuotaChange
}

// QuotaEntities returns the entities that have quotas, sorted.
func (i *Image) QuotaEntities() []QuotaEntity {
	return slices.SortedFunc(maps.Keys(i.quotas), compareQuotaEntities)
}

// Quotas returns the quotas set for exactly this entity, without falling back to defaults.
func (i *Image) Quotas(entity QuotaEntity) Quotas { return i.quotas[entity] }

// CheckAlterQuotas returns the outcomes that AlterQuotas would have for this image, without changing anything.
func (i *Image) CheckAlterQuotas(c AlterQuotas) []Outcome { return c.run(newTransaction(i)) }

func (c AlterQuotas) apply(t *transaction) []byte { return appendOutcomes(nil, c.run(t)) }

func (c AlterQuotas) run(t *transaction) []Outcome {
	outcomes := make([]Outcome, len(c.Changes))
	for i := range c.Changes {
		if fault := c.Changes[i].fault(); fault != "" {
			outcomes[i] = Outcome{ErrInvalidRequest, fault}
		} else {
			outcomes[i] = t.alterQuotas(&c.Changes[i])
		}
	}
	return outcomes
}

// alterQuotas applies a change that has passed QuotaChange.fault. It removes an entity that is left without quotas.
func (t *transaction) alterQuotas(c *QuotaChange) Outcome {
	before, known := t.next.quotas[c.Entity]
	after := before
	for _, s := range c.Set {
		after[s.Key] = s.Value
	}

	switch {
	case after == before:
		return Outcome{}
	case !known && len(t.next.quotas) >= QuotaEntitiesMax:
		return Outcome{ErrInvalidRequest, fmt.Sprintf("%d entities have quotas, which is the limit", QuotaEntitiesMax)}
	}

	// Earlier images share the map, so the transaction's first change copies it.
	if !t.delta.Quotas {
		t.delta.Quotas = true
		t.next.quotas = maps.Clone(t.next.quotas)
		if t.next.quotas == nil {
			t.next.quotas = make(map[QuotaEntity]Quotas)
		}
	}

	if after == (Quotas{}) {
		delete(t.next.quotas, c.Entity)
	} else {
		t.next.quotas[c.Entity] = after
	}
	return Outcome{}
}

// fault validates a change without looking at the state. It returns the problem, or "" if there is none.
func (c *QuotaChange) fault() string {
	if c.Entity == (QuotaEntity{}) {
		return "a quota must be for a user, a client id, both, or an address"
	}
	for kind, part := range c.Entity {
		needsName := part.Match == QuotaNamed
		hasName := part.Name != ""
		if part.Match > QuotaNamed || needsName != hasName || len(part.Name) > QuotaNameBytesMax {
			return fmt.Sprintf("the name of a quota's %s must have 1 to %d bytes", QuotaPartName(kind), QuotaNameBytesMax)
		}
	}

	ip := c.Entity[QuotaIP]
	ofAddress := ip.Match != QuotaAny
	if ofAddress {
		if c.Entity[QuotaUser].Match != QuotaAny || c.Entity[QuotaClientID].Match != QuotaAny {
			return "a quota for an address cannot also name a user or client id"
		}
		if _, err := netip.ParseAddr(ip.Name); ip.Match == QuotaNamed && err != nil {
			return fmt.Sprintf("%q is not an address (host names are not resolved)", ip.Name)
		}
	}

	for _, s := range c.Set {
		if fault := s.fault(ofAddress); fault != "" {
			return fault
		}
	}
	return ""
}

// fault returns what is wrong with a setting, or "". ofAddress says whether its entity is an IP address.
func (s QuotaSetting) fault(ofAddress bool) string {
	most := math.MaxFloat64
	whole := false
	switch s.Key {
	case ProducerByteRate, ConsumerByteRate:
		most = math.MaxInt64
		whole = true
	case ConnectionCreationRate:
		most = math.MaxInt32
		whole = true
	}
	needsAddress := s.Key == ConnectionCreationRate
	inRange := s.Value > 0 && s.Value <= most // This is false for NaN.

	switch {
	case s.Key >= quotaKeys:
		return fmt.Sprintf("quota %d is unknown", s.Key)
	case s.Value == 0: // Removal is allowed even if the key does not apply to the entity.
		return ""
	case ofAddress != needsAddress:
		return fmt.Sprintf("%s does not apply to this kind of entity", s.Key)
	case !inRange:
		return fmt.Sprintf("%s must be greater than 0 and at most %g", s.Key, most)
	case whole && s.Value != math.Trunc(s.Value):
		return fmt.Sprintf("%s must be a whole number", s.Key)
	}
	return ""
}

// Name names the entity as `millrace quota list` does.
func (e QuotaEntity) Name() string {
	var parts []string
	for kind, part := range e {
		switch part.Match {
		case QuotaNamed:
			parts = append(parts, QuotaPartName(kind)+"="+part.Name)
		case QuotaDefault:
			parts = append(parts, QuotaPartName(kind)+"=*")
		}
	}
	return strings.Join(parts, ",")
}
