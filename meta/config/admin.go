package config

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

// AdminListener is the listener name of an admin endpoint that serves HTTPS.
const AdminListener = "HTTPS"

const adminListen = "millrace.admin.listen"

// AdminListeners returns the admin endpoint as a listener if it serves HTTPS. Like a SASL_SSL listener, it asks for client
// certificates only by its own ssl.client.auth.
func (b *Broker) AdminListeners() []Listener {
	if !b.AdminTLS {
		return nil
	}
	return []Listener{{Name: AdminListener, Protocol: "SASL_SSL"}}
}

func splitAdminAddress(text string) (address string, https bool) {
	address, https = strings.CutPrefix(text, "https://")
	if !https {
		address = strings.TrimPrefix(text, "http://")
	}
	return strings.TrimSuffix(address, "/"), https
}

func checkAdminAddress(v Parsed) error {
	if v.Text == "" {
		return nil
	}
	address, _ := splitAdminAddress(v.Text)
	_, _, err := splitHostPort(address)
	return err
}

// admin parses the settings of the admin endpoint and must run after access. The endpoint shows records, so it requires a login
// as soon as any listener does. It records a fault if other hosts can reach the endpoint, and it has neither a token nor
// logins over HTTPS.
func (p *brokerParser) admin(b *Broker) {
	b.AdminListen, b.AdminTLS = splitAdminAddress(p.value(adminListen).Text)
	p.schemaRegistry(b)

	b.AdminLogin = b.Access.Authorizer || p.hasBootstrapUsers()
	for name, login := range b.Access.Logins {
		if name != "" && !login.Open { // The entry "" is not a listener.
			b.AdminLogin = true
		}
	}
	if b.AdminTLS {
		if slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.Name == AdminListener }) {
			p.fault("listeners", "the name "+AdminListener+" belongs to "+adminListen+"=https://...: rename the listener")
		}
		const clientAuth = "listener.name.https.ssl.client.auth"
		if p.isSet(clientAuth) && !strings.EqualFold(p.value(clientAuth).Text, "none") {
			b.AdminLogin = true
		}
		b.Access.Logins[AdminListener] = p.login(Listener{Name: AdminListener})
	}
	b.Access.Enabled = b.Access.Enabled || b.AdminLogin

	host, _, err := splitHostPort(b.AdminListen)
	// An invalid token has been reported already.
	hasToken := b.AdminToken != "" || p.bad["millrace.admin.token"]
	switch {
	case err != nil, IsLoopback(host), b.AdminLogin && b.AdminTLS:
	case !hasToken && b.AdminLogin:
		p.fault(adminListen, "would accept passwords from other hosts unencrypted: use https://"+b.AdminListen+", listen on "+
			"127.0.0.1, or set millrace.admin.token if a TLS proxy is in front")
	case !hasToken:
		p.fault(adminListen,
			"is reachable from other hosts and shows records: set millrace.admin.token to a secret, or listen on 127.0.0.1")
	}
}

// The settings of the schema registry that the admin page uses to decode records.
const (
	schemaRegistryURL      = "millrace.schema.registry.url"
	schemaRegistryUserInfo = "millrace.schema.registry.user.info"
)

func (p *brokerParser) schemaRegistry(b *Broker) {
	b.SchemaRegistryURL = p.value(schemaRegistryURL).Text
	b.SchemaRegistryUserInfo = p.value(schemaRegistryUserInfo).Text
	if err := CheckSchemaRegistry(b.SchemaRegistryURL, b.SchemaRegistryUserInfo, schemaRegistryUserInfo); err != nil {
		p.fault(schemaRegistryURL, err.Error())
	}
}

// CheckSchemaRegistry validates a registry's address, which may be empty, and its login. userInfoName is the setting or flag
// that the login came from. Errors quote neither value, since either may contain a password.
func CheckSchemaRegistry(address, userInfo, userInfoName string) error {
	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	switch {
	case address == "":
	case strings.Contains(address, "@"):
		return errors.New("must not hold a login: put USER:PASSWORD into " + userInfoName)
	case !isHTTP || u.Hostname() == "" || strings.ContainsAny(address, "?#,"):
		return errors.New("must be one address such as http://HOST:8081 or https://HOST/PATH")
	case userInfo != "" && !strings.Contains(userInfo, ":"):
		return errors.New("needs its login in " + userInfoName + " as USER:PASSWORD")
	}
	return nil
}
