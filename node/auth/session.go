package auth

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"strings"
	"time"
	"unique"

	"millrace/access/acl"
	"millrace/access/audit"
	"millrace/access/principal"
	"millrace/access/token"
	"millrace/meta/cluster"
)

// Anonymous is the user name of a client that has not authenticated.
const Anonymous = "ANONYMOUS"

// Origin is the listener that a client connected to and the host that it connected from.
type Origin struct {
	Listener string
	Host     netip.Addr
}

// OriginOf returns the origin of a connection from host:port.
func OriginOf(listener, remote string) Origin {
	address, _ := netip.ParseAddrPort(remote) // a local socket has none
	return Origin{listener, address.Addr().Unmap().WithZone("")}
}

// Session is an authenticated client. It is immutable, and its methods never block. On a broker without config.Access.Enabled a
// protocol may use a nil Session, which is anonymous, unrestricted and not audited.
type Session struct {
	service  *Service
	identity unique.Handle[identity]
	user     string
	groups   []string    // as principals
	event    audit.Event // template for audit events: principal, listener and address
	super    bool
	created  uint64 // cluster.User.Created; 0 unless the login was by password
	account  *cluster.User
	expires  time.Time
}

// identity holds everything about a client that its permissions depend on.
type identity struct {
	principal string
	host      netip.Addr
	groups    string // joined by NUL
}

func (s *Service) newSession(principal string, from Origin) *Session {
	return &Session{service: s, identity: unique.Make(identity{principal: principal, host: from.Host}), event: from.event(principal)}
}

func (o Origin) event(principal string) audit.Event {
	e := audit.Event{Principal: principal, Listener: o.Listener}
	if o.Host.IsValid() {
		e.Address = o.Host.String()
	}
	return e
}

// Assume returns a session for a user without checking credentials: for Anonymous, or for a user whom another node has
// authenticated.
func (s *Service) Assume(user string, from Origin) *Session {
	session := s.newSession(acl.UserPrefix+user, from)
	session.user, session.super = user, s.IsSuperUser(user)
	return session
}

func (s *Service) sessionOfToken(id token.Identity, from Origin) *Session {
	session := s.Assume(id.Subject, from)
	session.expires = id.Expires
	if len(id.Groups) > 0 {
		session.groups = []string{acl.GroupPrefix + acl.Wildcard}
		for _, group := range id.Groups {
			session.groups = append(session.groups, acl.GroupPrefix+group)
		}
		who := session.identity.Value()
		who.groups = strings.Join(id.Groups, "\x00")
		session.identity = unique.Make(who)
	}
	return session
}

// Trusted returns a super user's session. The principal is for the audit log, and must not be of the type User.
func (s *Service) Trusted(principal string, from Origin) *Session {
	session := s.newSession(principal, from)
	session.user, session.super = principal, true
	return session
}

// Internal returns the session that the broker uses when it acts on its own behalf.
func (s *Service) Internal() *Session { return s.internal }

// LoginCertificate returns the session of a certificate that TLS has verified, or an anonymous one for nil. It does not block.
func (s *Service) LoginCertificate(from Origin, certificate *x509.Certificate) (*Session, error) {
	if certificate == nil {
		return s.Assume(Anonymous, from), nil
	}
	login, ok := s.o.Config.Logins[from.Listener]
	if !ok {
		login = s.o.Config.Logins[""]
	}
	subject, err := principal.Subject(certificate.RawSubject)
	user := login.MappingRules.Map(subject)
	if err == nil && user == "" {
		err = fmt.Errorf("ssl.principal.mapping.rules give no user name for %.300q: add a rule, or DEFAULT", subject)
	}
	s.record(from, "certificate", user, err)
	if err != nil {
		return nil, err
	}
	return s.Assume(user, from), nil
}

// User returns the principal without its type prefix. Quotas are keyed by this name.
func (s *Session) User() string {
	if s == nil {
		return Anonymous
	}
	return s.user
}

// Account returns the user record against which this node checked the password, or nil if the login was not by password.
func (s *Session) Account() *cluster.User { return s.account }

// Super reports whether the session is trusted or its user is in super.users.
func (s *Session) Super() bool { return s != nil && s.super }

// Expires returns when the client has to log in again; zero means never.
func (s *Session) Expires() time.Time {
	if s == nil {
		return time.Time{}
	}
	return s.expires
}

// Revoked reports whether the user whose password opened the session was deleted. Check it when a connection adopts the
// session, and after Service.OnChange.
func (s *Session) Revoked() bool {
	if s == nil || s.created == 0 {
		return false
	}
	user := s.service.o.Image().User(s.user)
	return user == nil || user.Created != s.created
}

// Restricted reports whether ACLs apply to the session.
func (s *Session) Restricted() bool { return s != nil && !s.super && s.service.o.Config.Authorizer }

// Rights returns a snapshot of the session's current permissions, for filtering lists. Checks against it are not audited.
func (s *Session) Rights() acl.Rights {
	if !s.Restricted() {
		return acl.Unrestricted()
	}
	who := s.identity.Value()
	return s.service.policy.Load().Rights(who.principal, who.host, s.groups...)
}

// Stamp identifies a set of permissions: sessions with equal stamps have equal permissions. No session has the zero Stamp.
type Stamp struct {
	identity unique.Handle[identity]
	version  uint64
}

// Stamp returns the key under which an authorization decision may be cached. Call it before making the decision. The session
// must not be nil.
func (s *Session) Stamp() Stamp { return Stamp{s.identity, s.service.version.Load()} }

// Authorize reports whether the client may perform op on a resource that it named explicitly, and audits a denial.
func (s *Session) Authorize(op acl.Operation, resource acl.Resource, name string) bool {
	if !s.Restricted() || s.Rights().Allows(op, resource, name) {
		return true
	}
	s.AuditDenial(op, resource, name)
	return false
}

// AuditDenial records a denial that the caller has decided on.
func (s *Session) AuditDenial(op acl.Operation, resource acl.Resource, name string) {
	if s != nil {
		e := s.event
		e.Kind, e.Operation, e.Resource, e.Name = "denied", op.String(), resource.String(), name
		s.service.Metrics.Denials.Add(1)
		s.service.audit.Count(e)
	}
}

// AuditChange records a change that the client made.
func (s *Session) AuditChange(operation string, resource acl.Resource, name, detail string) {
	if s != nil && s.service.o.Config.Enabled {
		e := s.event
		e.Kind, e.Operation, e.Resource, e.Name, e.Detail = "changed", operation, resource.String(), name, detail
		s.service.audit.Write(e)
	}
}
