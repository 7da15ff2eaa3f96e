package config

import (
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/access/principal"
	"millrace/access/sasl"
	"millrace/access/scram"
)

// AdminSocketName is the file name of the local admin socket, which is in the first data directory.
const AdminSocketName = "admin.sock"

// AdminSocket returns the path of the local admin socket, which is open if Access.Enabled.
func (b *Broker) AdminSocket() string { return filepath.Join(b.DataDir, AdminSocketName) }

// Access holds the settings for authentication, authorization and auditing.
type Access struct {
	// Enabled says that connections have principals: there is an authorizer, a TLS or SASL listener, a bootstrap user or an audit file.
	Enabled       bool
	Authorizer    bool
	OpenByDefault bool // allow.everyone.if.no.acl.found
	SuperUsers    []string
	FailureDelay  time.Duration
	AuditFile     string
	// Logins is keyed by listener name. The entry "" holds the principal mapping rules for other endpoints.
	Logins map[string]Login

	AllowDowngrade bool // see SecurityDowngrade
}

// Login says how the clients of one listener are identified.
type Login struct {
	Open          bool                     // Anonymous clients may do everything, or everything that no ACL covers.
	Required      bool                     // Clients must authenticate by SASL or a client certificate.
	Mechanisms    []string                 // Empty if the listener does not use SASL.
	Lifetimes     map[string]time.Duration // Session lifetime by mechanism; 0 means unlimited.
	FrameBytesMax int                      // Largest request accepted before authentication.
	Passwords     map[string]Secret        // Passwords of the PLAIN users in sasl.jaas.config.
	MappingRules  principal.Rules
	OAuth         *OAuth // nil without OAUTHBEARER
}

// OAuth holds the settings that OAUTHBEARER tokens are validated against.
type OAuth struct {
	KeysURL      string
	KeysRefresh  time.Duration
	Issuer       string
	Audiences    []string
	SubjectClaim string
	GroupsClaim  string
	ClockSkew    time.Duration
}

// BootstrapUsers yields the names and credentials of millrace.bootstrap.users and millrace.bootstrap.admin.password. The password
// gives the user admin a credential for each SCRAM mechanism, in place of those in the list.
func (b *Broker) BootstrapUsers() iter.Seq2[string, scram.Credential] {
	return func(yield func(string, scram.Credential) bool) {
		const admin = "admin"
		password := b.settings[bootstrapAdmin].Value
		for element := range splitList(b.settings[bootstrapUsers].Value) {
			name, credential, err := scram.ParseUser(element)
			overridden := name == admin && password != ""
			if err != nil || overridden {
				continue
			}
			if !yield(name, credential) {
				return
			}
		}

		if password == "" {
			return
		}
		if yield(admin, scram.New(scram.SHA256, password)) {
			yield(admin, scram.New(scram.SHA512, password))
		}
	}
}

func (p *brokerParser) hasBootstrapUsers() bool {
	return p.value(bootstrapUsers).Text != "" || p.value(bootstrapAdmin).Text != ""
}

// access parses the security settings, with a Login for each listener. admin may still set Enabled afterwards.
func (p *brokerParser) access(listeners []Listener) Access {
	a := Access{
		Authorizer:    p.value("authorizer.class.name").Text != "",
		OpenByDefault: p.value("allow.everyone.if.no.acl.found").Bool,
		SuperUsers:    splitSuperUsers(p.value("super.users").Text),
		FailureDelay:  milliseconds(max(p.value("connection.failed.authentication.delay.ms").Number, 0)),
		AuditFile:     p.value("millrace.audit.log").Text,
		Logins:        map[string]Login{"": p.login(Listener{})},
	}
	a.AllowDowngrade = p.value(SecurityDowngrade).Bool
	a.Enabled = a.Authorizer || a.AuditFile != "" || p.hasBootstrapUsers()

	for _, l := range listeners {
		login := p.login(l)
		clientAuth := p.value(p.loginSetting(l, "", "ssl.client.auth")).Text
		needsCertificate := l.Protocol == "SSL" && strings.EqualFold(clientAuth, "required")
		anonymousAllowed := !a.Authorizer || a.OpenByDefault || slices.Contains(a.SuperUsers, "User:ANONYMOUS")
		login.Required = len(login.Mechanisms) > 0 || needsCertificate
		login.Open = !login.Required && anonymousAllowed

		a.Logins[l.Name] = login
		a.Enabled = a.Enabled || l.Protocol == "SSL" || login.Required
	}
	return a
}

// CheckClientAuth refuses a dynamic config that requires client certificates on a broker started without logins. The change
// would secure one Kafka listener but leave the same records readable through MQTT and the admin endpoint, which keep the
// settings that the broker started with.
func (b *Broker) CheckClientAuth(now, next *Resolver) error {
	for _, l := range b.Listeners {
		if !b.AdminLogin && l.Protocol == "SSL" && next.TLS(l).ClientAuth == "required" && now.TLS(l).ClientAuth != "required" {
			return &Error{Kind: KindConflict, Name: "listener " + l.Name,
				Reason: "this broker was started without logins, so MQTT and the " +
					"admin endpoint would stay open: put ssl.client.auth=required in its settings and restart it"}
		}
	}
	return nil
}

// loginSetting returns the most specific name under which a setting is set: for the mechanism, the listener or the broker.
func (p *brokerParser) loginSetting(l Listener, mechanism, name string) string {
	for _, scope := range []string{l.Name + "." + mechanism, l.Name} {
		if specific := "listener.name." + strings.ToLower(scope) + "." + name; p.isSet(specific) || p.bad[specific] {
			return specific
		}
	}
	return name
}

// login parses a listener's principal mapping rules and, if it uses SASL, its mechanisms. It records problems in p.faults, and
// leaves Open and Required to the caller.
func (p *brokerParser) login(l Listener) (login Login) {
	login.MappingRules, _ = principal.ParseRules(p.value(p.loginSetting(l, "", mappingRules)).Text) // checked by its definition
	if !strings.HasPrefix(l.Protocol, "SASL_") {
		return login
	}

	name := p.loginSetting(l, "", saslMechanisms)
	login.Mechanisms = p.value(name).List
	login.Lifetimes = map[string]time.Duration{}
	login.FrameBytesMax = int(p.value(p.loginSetting(l, "", "sasl.server.max.receive.size")).Number)

	const choices = "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"
	if len(login.Mechanisms) == 0 {
		p.fault(name, fmt.Sprintf("listener %s has no mechanism: %s", l.Name, choices))
	}
	for _, m := range login.Mechanisms {
		if !knownMechanism(m) {
			p.fault(name, fmt.Sprintf("mechanism %s of listener %s is not supported: %s", m, l.Name, choices))
		}
		login.Lifetimes[m] = milliseconds(p.value(p.loginSetting(l, m, "connections.max.reauth.ms")).Number)
	}

	if slices.Contains(login.Mechanisms, sasl.Plain) {
		login.Passwords = map[string]Secret{}
		for user, password := range sasl.JAASUsers(p.value(p.loginSetting(l, sasl.Plain, "sasl.jaas.config")).Text) {
			login.Passwords[user] = Secret(password)
		}
	}
	if slices.Contains(login.Mechanisms, sasl.OAuthBearer) {
		login.OAuth = p.oauth(l)
	}
	return login
}

// oauth parses a listener's OAUTHBEARER settings. It records the missing ones in p.faults, and never returns nil.
func (p *brokerParser) oauth(l Listener) *OAuth {
	value := func(name string) Parsed { return p.value(p.loginSetting(l, sasl.OAuthBearer, oauth+name)) }
	o := &OAuth{
		KeysURL:      value("jwks.endpoint.url").Text,
		KeysRefresh:  milliseconds(value("jwks.endpoint.refresh.ms").Number),
		Issuer:       value("expected.issuer").Text,
		Audiences:    value("expected.audience").List,
		SubjectClaim: value("sub.claim.name").Text,
		GroupsClaim:  p.value(p.loginSetting(l, sasl.OAuthBearer, GroupsClaim)).Text,
		ClockSkew:    time.Duration(value("clock.skew.seconds").Number) * time.Second,
	}

	required := "must be set for OAUTHBEARER on listener " + l.Name
	if o.KeysURL == "" {
		p.fault(oauth+"jwks.endpoint.url", required+": unsigned tokens are never accepted")
	}
	if o.Issuer == "" && !value("allow.unverified.issuer").Bool {
		p.fault(oauth+"expected.issuer", required+", unless "+oauth+"allow.unverified.issuer=true")
	}
	if len(o.Audiences) == 0 && !value("allow.unverified.audience").Bool {
		p.fault(oauth+"expected.audience", required+", unless "+oauth+"allow.unverified.audience=true")
	}
	return o
}
