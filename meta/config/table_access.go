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

// GroupsClaim is the setting that makes ACLs of groups count.
const GroupsClaim = "millrace.oauthbearer.groups.claim.name"

const (
	saslMechanisms = "sasl.enabled.mechanisms"
	mappingRules   = "ssl.principal.mapping.rules"
	bootstrapUsers = "millrace.bootstrap.users"
	oauth          = "sasl.oauthbearer."
)

// brokerAccess lists the settings of logins, ACLs and the audit log.
func brokerAccess() []*Definition {
	return append(listenerLogins(),
		&Definition{Name: "authorizer.class.name", Type: String, Importance: High, Check: checkAuthorizer, Valid: "[" + StandardAuthorizer + "]",
			Doc: "If set, ACLs are enforced and whatever no ACL allows is refused. This authorizer is built in; other classes cannot be loaded."},
		&Definition{Name: "super.users", Type: String, Importance: High, Check: checkSuperUsers, Valid: "User:NAME;...",
			Doc: "The principals that no ACL restricts, separated by semicolons."},
		&Definition{Name: "allow.everyone.if.no.acl.found", Type: Bool, Default: "false",
			Doc: "Whether a resource that no ACL covers is open to everybody."},
		&Definition{Name: bootstrapUsers, Type: Password, Null: true, Sensitive: true, Check: checkBootstrapUsers,
			Valid: "NAME:MECHANISM:ITERATIONS:SALT:STORED_KEY:SERVER_KEY,...",
			Doc:   "SCRAM verifiers of the users to create if the broker starts and the cluster has no user. 'millrace secure' writes it."},
		&Definition{Name: SecurityDowngrade, Type: Bool, Default: "false",
			Doc: "Whether the broker may start without the logins or the authorizer that its data directory was last run with, or that its cluster enforces. One such start is enough."},
		&Definition{Name: "millrace.audit.log", Type: String,
			Doc: "The file to append logins, refusals and changes to, as JSON lines. If empty, a secured broker logs them as the component audit."},
		&Definition{Name: "connection.failed.authentication.delay.ms", Type: Int, Default: "100",
			Doc: "How long a failed login takes at least."})
}

// listenerLogins lists the settings that may differ by listener.
func listenerLogins() []*Definition {
	rules := func(v Parsed) error {
		_, err := principal.ParseRules(v.Text)
		return err
	}
	handler, handlerValid := oneOf("org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler")
	list := []*Definition{
		{Name: saslMechanisms, Type: List, Default: "SCRAM-SHA-256,SCRAM-SHA-512", Importance: High, Valid: "[PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER]",
			Doc: "The mechanisms of SASL listeners. PLAIN and SCRAM check the same users."},
		limited("connections.max.reauth.ms", Long, "0", 0, math.MaxInt64,
			"How long a SASL login lasts before the client must authenticate again; 0 means unlimited. A login by token also ends with the token."),
		limited("sasl.server.max.receive.size", Int, "524288", 1024, math.MaxInt32, "The largest request before a SASL login, in bytes."),
		{Name: mappingRules, Type: String, Default: "DEFAULT", Check: rules, Valid: "RULE:PATTERN/REPLACEMENT/[L or U],...,DEFAULT",
			Doc: "How the subject of a client certificate becomes a user name. The first matching rule counts; DEFAULT keeps the subject."},
		{Name: oauth + "jwks.endpoint.url", Type: String, Null: true, Check: checkKeysURL, Valid: "https://..., file:...",
			Doc: "The key set that verifies OAUTHBEARER tokens."},
		limited(oauth+"jwks.endpoint.refresh.ms", Long, "3600000", 0, math.MaxInt64,
			"The age from which a login reloads the key set. An unknown key id also does; reloads are at least 10 seconds apart."),
		{Name: oauth + "expected.issuer", Type: String, Null: true, Doc: "The iss claim that tokens must have."},
		{Name: oauth + "expected.audience", Type: List, Doc: "The audiences of which tokens must name one."},
		{Name: oauth + "allow.unverified.issuer", Type: Bool, Default: "false", Doc: "Whether OAUTHBEARER may run without an expected issuer."},
		{Name: oauth + "allow.unverified.audience", Type: Bool, Default: "false", Doc: "Whether OAUTHBEARER may run without an expected audience."},
		{Name: oauth + "sub.claim.name", Type: String, Default: "sub", Doc: "The claim that holds the user name."},
		{Name: GroupsClaim, Type: String, Null: true,
			Doc: "The claim that lists a token's groups, to which the ACLs of Group:NAME apply. Dots lead into nested claims, as in realm_access.roles."},
		limited(oauth+"clock.skew.seconds", Int, "30", 0, math.MaxInt32, "The tolerance for the times in a token."),
		{Name: "sasl.jaas.config", Type: Password, Null: true, Sensitive: true, Check: checkJAAS,
			Doc: `Each user_NAME="PASSWORD" in it can log in to a Kafka listener by PLAIN, in place of a stored user of that name. Login modules are built in, so the rest is ignored.`},
		{Name: "sasl.server.callback.handler.class", Type: Class, Null: true, Standing: NoMeaning, Importance: Low, Check: handler, Valid: handlerValid,
			Doc: "Tokens are always validated, and other classes cannot be loaded. Accepted, and changes nothing."},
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
	if ofAny && mechanism == strings.ToLower(mechanism) && knownMechanism(strings.ToUpper(mechanism)) ||
		mechanism == "oauthbearer" && (strings.HasPrefix(rest, oauth) || rest == GroupsClaim) {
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
	if err != nil || !(u.Scheme == "file" && u.Host == "" || u.Scheme == "https" && u.Host != "" || u.Scheme == "http" && IsLoopback(u.Hostname())) {
		return errors.New("expected https://HOST/PATH or file:PATH; http is only accepted on loopback, since whoever can replace the keys can log in")
	}
	return nil
}

func checkJAAS(v Parsed) error {
	for name, password := range sasl.JAASUsers(v.Text) {
		if password == "" || scram.CheckName(name) != nil {
			return errors.New(`expected a name and a password in each user_NAME="PASSWORD"`)
		}
	}
	return nil
}
