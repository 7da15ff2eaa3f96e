package auth

import (
	"context"
	"errors"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/internal/sleep"
)

// pendingMax limits the logins that are queued or in progress.
const pendingMax = 4096

// The errors of a failed login.
var (
	// ErrCredentials is the same for a wrong password and an unknown user.
	ErrCredentials = errors.New("invalid user name or password")
	// ErrBusy says that the credentials were not checked, and the client should try again.
	ErrBusy = errors.New("the login cannot be checked now: try again later")
)

// attempt is one check of credentials.
type attempt struct {
	from      Origin
	mechanism string
	user      string // The claimed user name. Empty if only check can determine it.
	derives   bool   // Set if check derives a key, which takes milliseconds of CPU.
	check     func() (*Session, error)
}

// try runs a login attempt under the rate limit of its address, audits it, and delays the response if it fails.
func (s *Service) try(ctx context.Context, a attempt) (*Session, error) {
	defer s.Metrics.LoginsPending.Add(-1)
	if s.Metrics.LoginsPending.Add(1) > pendingMax {
		s.record(a.from, a.mechanism, "", ErrBusy)
		return nil, ErrBusy
	}
	began := time.Now()
	session, err := s.paced(ctx, a)
	if err == nil {
		a.user = session.user
	} else {
		a.user = s.knownUser(a.from, a.user)
	}
	s.record(a.from, a.mechanism, a.user, err)
	if err != nil {
		sleep.For(ctx, s.o.Config.FailureDelay-time.Since(began))
	}
	return session, err
}

// knownUser returns a copy of a claimed name if a user has it, and otherwise "". An unknown name may be a password in the wrong
// field, and random ones would flood the log.
func (s *Service) knownUser(from Origin, name string) string {
	if _, configured := s.o.Config.Logins[from.Listener].Passwords[name]; !configured && s.o.Image().User(name) == nil {
		return ""
	}
	return strings.Clone(name)
}

// paced runs the check under the pacer's rate limit. It acquires a key derivation slot before it consults the pacer, so that
// the later attempts of a burst are slowed by the failures of the first.
func (s *Service) paced(ctx context.Context, a attempt) (*Session, error) {
	enter, leave := func() {}, func() {}
	if a.derives {
		enter, leave = func() { s.derivations <- struct{}{} }, func() { <-s.derivations }
	}
	enter()
	defer leave()
	turn, ok := s.pacer.admit(a.from.Host, a.user, time.Now())
	if turn.wait > 0 {
		leave()
		sleep.For(ctx, turn.wait)
		enter()
	}
	if !ok || ctx.Err() != nil {
		return nil, ErrBusy
	}
	session, err := a.check()
	s.pacer.settle(turn, a.user, err == nil, time.Now())
	return session, err
}

func (s *Service) record(from Origin, mechanism, user string, err error) {
	e := from.event("")
	if user != "" {
		e.Principal = acl.UserPrefix + user
	}
	e.Kind, e.Operation = "login", mechanism
	counter := &s.Metrics.Logins
	if err != nil {
		e.Kind, e.Detail, counter = "login failed", err.Error(), &s.Metrics.LoginsFailed
	}
	if errors.Is(err, ErrBusy) {
		counter = &s.Metrics.LoginsShed
	}
	counter.Add(1)
	s.audit.Count(e)
}

// RefuseAnonymous audits, and returns the error for, a client that presents no credentials where they are required.
func (s *Service) RefuseAnonymous(from Origin) error {
	err := errors.New("the client sent neither a password nor a certificate")
	s.record(from, "none", "", err)
	return err
}

// AuditWrongAdminToken records a failed login, if the broker is secured.
func (s *Service) AuditWrongAdminToken(from Origin) {
	if s.o.Config.Enabled {
		s.record(from, "admin token", "", errors.New("the bearer token is not millrace.admin.token"))
	}
}
