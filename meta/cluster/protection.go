package cluster

import (
	"millrace/internal/fields"
	"millrace/meta/config"
)

// DeclareProtection records the protections that a running member enforces on its clients. A protection becomes required
// cluster-wide once a majority of the brokers declare it, and stays required until none of them does.
type DeclareProtection struct {
	Broker   Session
	Enforces config.Protection
	Waived   config.Protection // Required protections that an operator lets this broker run without.
}

// AppendCommand implements Command.
func (c DeclareProtection) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindDeclareProtection, commandVersion)
	dst = appendSession(dst, c.Broker)
	dst = append(dst, byte(c.Enforces))
	return append(dst, byte(c.Waived))
}

func parseDeclareProtection(r *reader) DeclareProtection {
	return DeclareProtection{
		Broker:   r.session(),
		Enforces: r.protection(),
		Waived:   r.protection(),
	}
}

func (r *reader) protection() config.Protection { return config.Protection(r.Byte()) }

func (c DeclareProtection) apply(t *transaction) []byte {
	if err := t.next.Require(LevelEnforced, "recording what a broker enforces"); err != nil {
		return appendOutcomes(nil, []Outcome{{ErrUnsupportedLevel, err.Error()}})
	}

	outcome := t.editBroker(c.Broker, func(b *Broker) {
		b.Declared = true
		b.Enforces = c.Enforces
		b.Waived |= c.Waived
	})
	t.updateProtection()
	return appendOutcomes(nil, []Outcome{outcome})
}

// updateProtection recomputes Image.Enforced and drops the waivers that are no longer needed.
func (t *transaction) updateProtection() {
	// Each bit below config.BeingClosed is one protection.
	for p := config.Protection(1); p < config.BeingClosed; p <<= 1 {
		enforcing := 0
		for _, b := range t.next.brokers {
			if b.Enforces&p != 0 {
				enforcing++
			}
		}
		if enforcing == 0 {
			t.next.Enforced &^= p
		} else if enforcing > len(t.next.brokers)/2 {
			t.next.Enforced |= p
		}
	}

	for _, b := range t.next.brokers {
		lacking := t.next.Enforced &^ b.Enforces
		if needed := b.Waived & lacking; needed != b.Waived {
			t.editBroker(b.Session(), func(b *Broker) { b.Waived = needed })
		}
	}
}

// Missing returns the protections that the cluster requires and that a broker lacks, if it starts with enforces. Waived
// protections are not included.
func (i *Image) Missing(nodeID int32, enforces config.Protection) config.Protection {
	if b := i.Broker(nodeID); b != nil {
		enforces |= b.Waived
	}
	return i.Enforced &^ enforces
}

// Gaps returns, for each node, the protections that another node enforces and it does not. While any node is in the state
// config.BeingClosed, an open listener also counts as a gap. Nodes without a gap are left out.
func Gaps(nodes map[int32]config.Protection) map[int32]config.Protection {
	var wanted config.Protection
	for _, p := range nodes {
		wanted |= p
	}
	if wanted&config.BeingClosed != 0 {
		wanted &^= config.BeingClosed
		wanted |= config.ProtectEveryListener
	}

	gaps := map[int32]config.Protection{}
	for id, p := range nodes {
		if wanted&^p != 0 {
			gaps[id] = wanted &^ p
		}
	}
	return gaps
}

func appendProtection(dst []byte, i *Image) []byte {
	dst = append(dst, byte(i.Enforced))
	for _, b := range i.brokers {
		dst = fields.AppendBool(dst, b.Declared)
		dst = append(dst, byte(b.Enforces))
		dst = append(dst, byte(b.Waived))
	}
	return dst
}

func (r *reader) protections(i *Image) {
	i.Enforced = r.protection()
	for _, b := range i.brokers {
		b.Declared = r.Bool()
		b.Enforces = r.protection()
		b.Waived = r.protection()
	}
}
