package strimzi

import (
	"cmp"
	"strings"
)

// Logins says how users can log in at a broker's Kafka listeners.
type Logins struct{ Certificates, Passwords bool }

// LoginsOf returns the logins that a broker's settings offer, or nil if they name no listeners.
func LoginsOf(settings map[string]string) *Logins {
	if settings["listeners"] == "" {
		return nil
	}
	protocols, logins := map[string]string{}, new(Logins)
	for entry := range strings.SplitSeq(strings.ToLower(settings["listener.security.protocol.map"]), ",") {
		name, protocol, _ := strings.Cut(entry, ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	for listener := range strings.SplitSeq(strings.ToLower(settings["listeners"]), ",") {
		name, _, _ := strings.Cut(strings.TrimSpace(listener), "://")
		get := func(setting string) string {
			return strings.ToLower(cmp.Or(settings["listener.name."+name+"."+setting], settings[setting]))
		}
		switch cmp.Or(protocols[name], name) {
		case "ssl": // A SASL_SSL listener may ask for a certificate too, but takes the principal from SASL.
			logins.Certificates = logins.Certificates || cmp.Or(get("ssl.client.auth"), "none") != "none"
		case "sasl_ssl", "sasl_plaintext":
			mechanisms := get("sasl.enabled.mechanisms")
			logins.Passwords = logins.Passwords || strings.Contains(mechanisms, "scram") || strings.Contains(mechanisms, "plain")
		}
	}
	return logins
}

// warnOfLogins warns of each new user whose way to log in no Kafka listener offers. It does so only once, since the user may be meant
// for MQTT or the admin page.
func (p *Plan) warnOfLogins() {
	logins := p.cluster.Logins
	for _, c := range p.Changes {
		lacking := ""
		switch {
		case logins == nil || c.Kind != User || c.Action != Add:
		case strings.HasPrefix(c.Name, subjectPrefix) && !logins.Certificates:
			lacking = "client certificates: add an SSL listener with ssl.client.auth=required, or auth.clientCASecret in the Helm chart"
		case c.Declared.Items.Has(Item{Type: Password}) && !logins.Passwords:
			lacking = "passwords: add a SASL_SSL listener with SCRAM-SHA-512"
		}
		if lacking != "" {
			p.Warnings = append(p.Warnings, Note{c.Declared.Place, c.ID.String() + " cannot log in, since no Kafka listener takes " + lacking})
		}
	}
}
