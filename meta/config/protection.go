package config

import (
	"slices"
	"strings"
)

// Protection is the set of security measures that a broker enforces on clients. The nodes of a cluster compare theirs, because
// one unprotected node exposes the whole cluster. The bits are stored and sent, so they must never be renumbered.
type Protection uint8

// The protections.
const (
	ProtectEndpoints     Protection = 1 << iota // logins for MQTT and the admin endpoint
	ProtectKafka                                // logins on a Kafka listener
	ProtectACLs                                 // the authorizer
	ProtectEveryListener                        // no listener gives anonymous clients full access

	// BeingClosed marks a broker that is in the process of being secured: it has an authorizer, but anonymous clients are still
	// super users. It does not count as a protection and is never combined with other bits.
	BeingClosed Protection = 1 << 7
)

// Protection returns the security measures that the settings enforce.
func (b *Broker) Protection() Protection {
	a := b.Access
	has := func(test func(Login) bool) bool {
		return slices.ContainsFunc(b.Listeners, func(l Listener) bool { return test(a.Logins[l.Name]) })
	}
	open := has(func(l Login) bool { return l.Open })
	anonymousIsSuper := slices.Contains(a.SuperUsers, "User:ANONYMOUS")
	switch {
	// An authorizer, or a login on any listener, sets AdminLogin too.
	case !b.AdminLogin:
		return 0
	case open && anonymousIsSuper && a.Authorizer:
		return BeingClosed
	case open && anonymousIsSuper:
		return 0
	}

	p := ProtectEndpoints
	if has(func(l Login) bool { return l.Required }) {
		p |= ProtectKafka
	}
	if a.Authorizer {
		p |= ProtectACLs
	}
	openMQTT := len(b.MQTT.Listeners) > 0 && b.MQTT.AllowAnonymous && (!a.Authorizer || a.OpenByDefault || anonymousIsSuper)
	if !open && !openMQTT {
		p |= ProtectEveryListener
	}
	return p
}

// Secured reports whether anything is enforced.
func (p Protection) Secured() bool { return p&^BeingClosed != 0 }

// String names the protections for messages.
func (p Protection) String() string {
	var names []string
	if p&ProtectACLs != 0 {
		names = append(names, "ACLs (authorizer.class.name)")
	}
	if p&(ProtectEndpoints|ProtectKafka) != 0 {
		names = append(names, "logins")
	}
	if p&ProtectEveryListener != 0 && names == nil {
		names = append(names, "logins or ACLs on every listener")
	}
	return strings.Join(names, " and ")
}
