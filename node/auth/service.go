// Package auth authenticates and authorizes clients, for every protocol. A login yields a Session, whose permissions follow the
// cluster state. The package also writes logins and denials to the audit log.
//
// TLS handshakes and logins run on bounded goroutines of their own.
package auth

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"millrace/access/acl"
	"millrace/access/audit"
	"millrace/access/token"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Options holds the dependencies of a Service. All are required.
type Options struct {
	Config        config.Access
	Image         func() *cluster.Image
	CatchUp       func(context.Context) // waits briefly for the changes that other nodes have acknowledged
	Logger, Audit *slog.Logger
}

// Metrics counts logins and denials.
type Metrics struct {
	Logins, LoginsFailed atomic.Int64
	LoginsShed           atomic.Int64 // ended with ErrBusy
	LoginsPending        atomic.Int64
	Denials              atomic.Int64
}

// Service authenticates and authorizes a broker's clients. It is safe for concurrent use.
type Service struct {
	Metrics Metrics

	o           Options
	audit       *audit.Log
	internal    *Session
	validators  map[string]*token.Validator // by listener
	policy      atomic.Pointer[acl.Policy]
	version     atomic.Uint64 // incremented after each change of policy
	secret      string        // HMAC key of the hashes in verified
	verified    sync.Map      // user name -> verifiedPassword
	derivations chan struct{} // semaphore that limits concurrent key derivations
	pacer       pacer
	hasGroups   bool // some listener takes groups from tokens
	idleRules   int  // ACLs that match no client, at the last check; used only by Apply

	mu       sync.Mutex
	watchers []func()
}

// New returns a service without ACLs. Apply installs them.
func New(o Options) *Service {
	s := &Service{o: o, audit: audit.New(o.Audit), validators: map[string]*token.Validator{}, secret: rand.Text(),
		derivations: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4))}
	s.policy.Store(acl.Compile(nil, o.Config.OpenByDefault, nil))
	s.internal = s.Trusted("Broker:self", Origin{})
	for listener, login := range o.Config.Logins {
		if login.OAuth != nil {
			s.validators[listener] = token.New(token.Options(*login.OAuth), o.Logger)
			s.hasGroups = s.hasGroups || login.OAuth.GroupsClaim != ""
		}
	}
	return s
}

// CheckKeys returns an error if a listener's key file for tokens cannot be used.
func (s *Service) CheckKeys(ctx context.Context) error {
	for listener, v := range s.validators {
		if err := v.CheckFile(ctx); err != nil {
			return fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url of listener %s: %w", listener, err)
		}
	}
	return nil
}

// Close writes the audit log's pending counts.
func (s *Service) Close() { s.audit.Flush() }

// Apply brings the service up to date with a change to the cluster state.
func (s *Service) Apply(d cluster.Delta) {
	if !d.ACLs && !d.Users {
		return
	}
	if d.ACLs && s.o.Config.Authorizer {
		s.policy.Store(acl.Compile(d.Image.ACLs(), s.o.Config.OpenByDefault, s.policy.Load()))
		s.version.Add(1)
		s.warnOfIdleRules(d.Image.ACLs())
	}
	if d.Users {
		s.forgetPasswords(d.Image)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.watchers {
		f()
	}
}

// warnOfIdleRules reports rules whose principal no client can have. Kafka stores them too, but such a DENY protects nothing.
func (s *Service) warnOfIdleRules(rules []acl.Rule) {
	idle, example := 0, acl.Rule{}
	for _, r := range rules {
		if !strings.HasPrefix(r.Principal, acl.UserPrefix) && !(s.hasGroups && strings.HasPrefix(r.Principal, acl.GroupPrefix)) {
			idle, example = idle+1, r
		}
	}
	if idle > s.idleRules {
		s.o.Logger.Warn("ACLs match no client: principals are User:NAME, and Group:NAME with OAUTHBEARER and "+config.GroupsClaim,
			"acls", idle, "example", example.String())
	}
	s.idleRules = idle
}

// OnChange calls f after each change of users or ACLs, before the change is acknowledged. f must not block. A protocol then
// closes the connections whose Session is Revoked, and drops what it derived from Session.Rights.
func (s *Service) OnChange(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchers = append(s.watchers, f)
}

// IsSuperUser reports whether super.users names a user.
func (s *Service) IsSuperUser(user string) bool {
	return slices.Contains(s.o.Config.SuperUsers, acl.UserPrefix+user)
}
