package auth

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"

	"millrace/access/sasl"
	"millrace/access/scram"
	"millrace/meta/cluster"
)

// verifiedPassword caches a successful password check, so that a user's reconnects skip the key derivation.
type verifiedPassword struct {
	user *cluster.User // replaced by any change of its credentials
	hash []byte
}

// LoginPassword returns a user's session, ErrCredentials or ErrBusy. It blocks, for seconds during a login storm, and limits
// its own CPU use and queue length. Call it on a dedicated goroutine, not on an event loop or a worker.
func (s *Service) LoginPassword(ctx context.Context, from Origin, name, password string) (*Session, error) {
	s.o.CatchUp(ctx)
	mac := hmac.New(sha256.New, []byte(s.secret+name))
	mac.Write([]byte(password))
	hash := mac.Sum(nil)
	check := func() (*Session, error) {
		user, credential := s.credential(name, 0)
		known := s.verifiedHash(user)
		if password == "" || !hmac.Equal(known, hash) && (known != nil || !credential.Verify(password)) {
			return nil, ErrCredentials
		}
		if password[len(password)-1] != 0 { // HMAC pads keys with NULs, so this may be an alias of the real password
			s.verified.Store(user.Name, verifiedPassword{user, hash})
		}
		return s.sessionOf(user, from), nil
	}
	return s.try(ctx, attempt{from, sasl.Plain, name, s.verifiedHash(s.o.Image().User(name)) == nil, check})
}

func (s *Service) verifiedHash(user *cluster.User) []byte {
	if user != nil {
		if v, ok := s.verified.Load(user.Name); ok && v.(verifiedPassword).user == user {
			return v.(verifiedPassword).hash
		}
	}
	return nil
}

func (s *Service) forgetPasswords(image *cluster.Image) {
	for name, v := range s.verified.Range {
		if image.User(name.(string)) != v.(verifiedPassword).user {
			s.verified.Delete(name)
		}
	}
}

func (s *Service) sessionOf(user *cluster.User, from Origin) *Session {
	session := s.Assume(user.Name, from)
	session.created, session.account = user.Created, user
	return session
}

// credential returns a user and the user's credential for mechanism m, or the most recently set credential if m is 0. If there
// is none, it returns nil and a decoy that looks like a real credential.
func (s *Service) credential(name string, m scram.Mechanism) (*cluster.User, scram.Credential) {
	image := s.o.Image()
	model, ok := firstCredential(m, image.Users()...)
	if !ok {
		model = scram.Credential{Mechanism: cmp.Or(m, scram.SHA256), Iterations: scram.IterationsMin, Salt: "abcdefghijklmnopqrstuvwxyz"}
	}
	decoy := model.Decoy(cmp.Or(image.DecoySecret(), s.secret), name) // also for known users, to take the same time
	if user := image.User(name); user != nil {
		if c, ok := firstCredential(m, user); ok {
			return user, c
		}
	}
	return nil, decoy
}

func firstCredential(m scram.Mechanism, users ...*cluster.User) (scram.Credential, bool) {
	for _, user := range users {
		for _, c := range user.Credentials {
			if m == 0 || c.Mechanism == m {
				return c, true
			}
		}
	}
	return scram.Credential{}, false
}
