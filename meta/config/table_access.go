package config

import (
	"errors"
	"math"
	"net/url"
	"strings"

	"millrace/access/principal"
	"millrace/access/sasl"
	"millrace/access/scram"
)

// StandardAuthorizer is the value of authorizer.class.name that turns ACLs on.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// SecurityDowngrade is the setting that lets a broker start without the logins or ACLs of its last run.
const SecurityDowngrade = "millrace.security.downgrade"

// GroupsClaim is the setting that names the token claim with a user's groups, which enables ACLs for Group: principals.
const GroupsClaim = "millrace.oauthbearer.groups.claim.name"

const (
	saslMechanisms = "sasl.enabled.mechanisms"
	mappingRules   = "ssl.principal.mapping.rules"
	bootstrapUsers = "millrace.bootstrap.users"
	bootstrapAdmin = "millrace.bootstrap.admin.password"
	oauth          = "sasl.oauthbearer."
)

// brokerAccess lists the settings of logins, ACLs and the audit log.
func brokerAccess() []*Definition {
	return append(listenerLogins(),
		&Definition{Name: "authorizer.class.name", Type: String, Importance: High,
			Check: checkAuthorizer, Valid: "[" + StandardAuthorizer + "]",
			Doc: "If set, ACLs are enforced and any operation that no ACL allows is refused. This authorizer is built in; " +
				"other classes cannot be loaded."},
		&Definition{Name: "super.users", Type: String, Importance: High, Check: checkSuperUsers, Valid: "User:NAME;...",
			Doc: "The principals that no ACL restricts, separated by semicolons."},
		&Definition{Name: "allow.everyone.if.no.acl.found", Type: Bool, Default: "false",
			Doc: "Whether a resource that no ACL covers is open to everybody."},
		&Definition{Name: bootstrapUsers, Type: Password, Null: true, Sensitive: true, Check: checkBootstrapUsers,
			Valid: "NAME:MECHANISM:ITERATIONS:SALT:STORED_KEY:SERVER_KEY,...",
			Doc: "The initial users, as SCRAM verifiers. Those that do not exist are created once: by the start that first turns logins on, " +
				"or while the cluster has never had a user. 'millrace secure' writes this setting."},
		&Definition{Name: bootstrapAdmin, Type: Password, Null: true, Sensitive: true,
			Doc: "The password of the initial user admin, who is created once, like millrace.bootstrap.users. It replaces an entry " +
				"of that name there. List User:admin in super.users."},
		&Definition{Name: SecurityDowngrade, Type: Bool, Default: "false",
			Doc: "Whether the broker may start without the logins or the authorizer that it last ran with, or that its " +
				"cluster enforces. It only needs to be set for one start."},
		&Definition{Name: "millrace.audit.log", Type: String,
			Doc: "The file to which logins, denied requests and changes are appended as JSON lines. " +
				"If empty, a secured broker writes them to its main log under the component audit."},
		&Definition{Name: "connection.failed.authentication.delay.ms", Type: Int, Default: "100",
			Doc: "The minimum time before a failed login is answered, which slows down password guessing."})
}

// listenerLogins lists the settings that may differ by listener.
func listenerLogins() []*Definition {
	rules := func(v Parsed) error {
		_, err := principal.ParseRules(v.Text)
		return err
	}
	handler, handlerValid := oneOf("org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler")
	list := []*Definition{
		{Name: saslMechanisms, Type: List, Default: "SCRAM-SHA-256,SCRAM-SHA-512", Importance: High,
			Valid: "[PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER]",
			Doc:   "The SASL mechanisms that SASL listeners offer. PLAIN and SCRAM share the same users."},
		limited("connections.max.reauth.ms", Long, "0", 0, math.MaxInt64,
			"How long a SASL login lasts before the client must authenticate again; 0 means unlimited. "+
				"A login by token also expires with the token."),
		limited("sasl.server.max.receive.size", Int, "524288", 1024, math.MaxInt32,
			"The largest request accepted before a SASL login completes, in bytes."),
		{Name: mappingRules, Type: String, Default: "DEFAULT", Check: rules, Valid: "RULE:PATTERN/REPLACEMENT/[L or U],...,DEFAULT",
			Doc: "The rules that map the subject of a client certificate to a user name. The first matching rule applies; " +
				"DEFAULT keeps the subject."},
		{Name: oauth + "jwks.endpoint.url", Type: String, Null: true, Check: checkKeysURL, Valid: "https://..., file:...",
			Doc: "The URL of the JSON Web Key Set that verifies OAUTHBEARER tokens."},
		limited(oauth+"jwks.endpoint.refresh.ms", Long, "3600000", 0, math.MaxInt64,
			"How old the key set may be before a login reloads it. An unknown key id also triggers a reload. "+
				"Reloads are at least 10 seconds apart."),
		{Name: oauth + "expected.issuer", Type: String, Null: true, Doc: "The iss claim that tokens must have."},
		{Name: oauth + "expected.audience", Type: List,
			Doc: "The accepted audiences. A token's aud claim must contain at least one of them."},
		{Name: oauth + "allow.unverified.issuer", Type: Bool, Default: "false",
			Doc: "Whether OAUTHBEARER may run without an expected issuer."},
		{Name: oauth + "allow.unverified.audience", Type: Bool, Default: "false",
			Doc: "Whether OAUTHBEARER may run without an expected audience."},
		{Name: oauth + "sub.claim.name", Type: String, Default: "sub", Doc: "The token claim that holds the user name."},
		{Name: GroupsClaim, Type: String, Null: true,
			Doc: "The token claim that lists the user's groups, to which ACLs for Group:NAME apply. " +
				"Use dots for nested claims, as in realm_access.roles."},
		limited(oauth+"clock.skew.seconds", Int, "30", 0, math.MaxInt32,
			"The clock skew allowed when a token's validity period is checked."),
		{Name: "sasl.jaas.config", Type: Password, Null: true, Sensitive: true, Check: checkJAAS,
			Doc: `Each user_NAME="PASSWORD" entry defines a user who can log in to a Kafka listener with PLAIN, ` +
				"overriding a stored user of that name. Login modules are built in, so everything else in the value is ignored."},
		{Name: "sasl.server.callback.handler.class", Type: Class, Null: true, Standing: NoMeaning, Importance: Low,
			Check: handler, Valid: handlerValid,
			Doc: "The Java class that validates OAUTHBEARER tokens. Accepted, and changes nothing: " +
				"token validation is built in, and other classes cannot be loaded."},
	}
	for _, d := range list {
		d.PerListener = true
	}
	return list
}

func knownMechanism(name string) bool {
	return name == sasl.Plain || name == sasl.OAuthBearer || scram.Named(name).Valid()
}

// withoutMechanism strips the mechanism from the part after listener.name.NAME., for the settings that can have one.
func withoutMechanism(setting string) string {
	mechanism, rest, _ := strings.Cut(setting, ".")
	ofAny := rest == "sasl.jaas.config" || rest == "sasl.server.callback.handler.class" || rest == "connections.max.reauth.ms"
	if ofAny && mechanism == strings.ToLower(mechanism) && knownMechanism(strings.ToUpper(mechanism)) {
		return rest
	}
	if mechanism == "oauthbearer" && (strings.HasPrefix(rest, oauth) || rest == GroupsClaim) {
		return rest
	}
	return setting
}

func checkAuthorizer(v Parsed) error {
	if v.Text != "" && v.Text != StandardAuthorizer {
		return errors.New("classes cannot be loaded: use the built-in " + StandardAuthorizer + ", or leave it out")
	}
	return nil
}

func splitSuperUsers(text string) (list []string) {
	for name := range strings.SplitSeq(text, ";") {
		name = strings.TrimSpace(name)
		if name != "" {
			list = append(list, name)
		}
	}
	return list
}

func checkSuperUsers(v Parsed) error {
	for _, name := range splitSuperUsers(v.Text) {
		if !strings.HasPrefix(name, "User:") || strings.Contains(strings.ReplaceAll(name, " ", ""), ",User:") {
			return errors.New("expected User:NAME, with semicolons between several")
		}
	}
	return nil
}

func checkBootstrapUsers(v Parsed) error {
	for element := range splitList(v.Text) {
		if _, _, err := scram.ParseUser(element); err != nil {
			return err
		}
	}
	return nil
}

func checkKeysURL(v Parsed) error {
	u, err := url.Parse(v.Text)
	if err != nil || !isSafeKeySource(u) {
		return errors.New("expected https://HOST/PATH or file:PATH; http is only accepted on loopback, since whoever can " +
			"replace the keys can log in")
	}
	return nil
}

func isSafeKeySource(u *url.URL) bool {
	switch u.Scheme {
	case "file":
		return u.Host == ""
	case "https":
		return u.Host != ""
	case "http":
		return IsLoopback(u.Hostname())
	}
	return false
}

func checkJAAS(v Parsed) error {
	for name, password := range sasl.JAASUsers(v.Text) {
		if password == "" || scram.CheckName(name) != nil {
			return errors.New(`expected a name and a password in each user_NAME="PASSWORD"`)
		}
	}
	return nil
}
