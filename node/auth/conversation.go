package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"millrace/access/sasl"
	"millrace/access/scram"
	"millrace/access/token"
)

var (
	errToken     = errors.New("invalid token; the broker's audit log has the reason")
	errOtherUser = errors.New("re-authentication cannot change the user: open a new connection")
)

// Conversation is the server's side of one SASL login. It belongs to one goroutine at a time.
type Conversation struct {
	service   *Service
	from      Origin
	mechanism string
	previous  *Session

	user         string // See User.
	exchange     *scram.Exchange
	challenged   scram.Credential
	tokenRefused bool
}

// Converse begins a login with a mechanism that is enabled on the listener. previous is the session to re-authenticate, or nil.
func (s *Service) Converse(from Origin, mechanism string, previous *Session) *Conversation {
	return &Conversation{service: s, from: from, mechanism: mechanism, previous: previous}
}

// User returns the user whom the client has claimed to be, or "" unless that is an existing user with a password.
func (c *Conversation) User() string { return c.user }

// Step answers the client's next message. A session or an error ends the conversation; the error may be shown to the client.
// It blocks like Service.LoginPassword.
func (c *Conversation) Step(ctx context.Context, message []byte) (reply []byte, session *Session, err error) {
	switch {
	case c.mechanism == sasl.Plain:
		session, err = c.plain(ctx, message)
	case c.mechanism == sasl.OAuthBearer:
		reply, session, err = c.bearer(ctx, message)
	case c.exchange == nil:
		reply, err = c.challenge(ctx, message)
	default:
		reply, session, err = c.prove(ctx, message)
	}
	if session == nil {
		return reply, nil, err
	}
	if c.previous != nil && c.previous.user != session.user {
		return nil, nil, c.fail(ctx, errOtherUser)
	}
	if lifetime := c.service.o.Config.Logins[c.from.Listener].Lifetimes[c.mechanism]; lifetime > 0 {
		if end := time.Now().Add(lifetime); session.expires.IsZero() || end.Before(session.expires) {
			session.expires = end
		}
	}
	return reply, session, nil
}

// fail counts, audits and delays an error like a wrong password.
func (c *Conversation) fail(ctx context.Context, reason error) error {
	_, err := c.service.try(ctx, attempt{from: c.from, mechanism: c.mechanism, check: func() (*Session, error) { return nil, reason }})
	return err
}

func (c *Conversation) plain(ctx context.Context, message []byte) (*Session, error) {
	user, password, err := sasl.ParsePlain(message)
	if err != nil {
		return nil, c.fail(ctx, err)
	}
	defer func() { c.user = c.service.knownUser(c.from, user) }() // The check catches up with new users.
	configured, ok := c.service.o.Config.Logins[c.from.Listener].Passwords[user]
	if !ok {
		return c.service.LoginPassword(ctx, c.from, user, password)
	}
	return c.service.try(ctx, attempt{from: c.from, mechanism: c.mechanism, user: user, check: func() (*Session, error) {
		if want, got := sha256.Sum256([]byte(configured.Reveal())), sha256.Sum256([]byte(password)); !hmac.Equal(want[:], got[:]) {
			return nil, ErrCredentials
		}
		return c.service.Assume(user, c.from), nil
	}})
}

func (c *Conversation) challenge(ctx context.Context, message []byte) (reply []byte, err error) {
	c.exchange, err = scram.Begin(message)
	if err != nil {
		return nil, c.fail(ctx, err)
	}
	c.service.o.CatchUp(ctx)
	c.user = c.service.knownUser(c.from, c.exchange.User)
	_, c.challenged = c.service.credential(c.exchange.User, scram.Named(c.mechanism))
	return c.exchange.Challenge(c.challenged, rand.Text()), nil
}

func (c *Conversation) prove(ctx context.Context, message []byte) (reply []byte, session *Session, err error) {
	session, err = c.service.try(ctx, attempt{from: c.from, mechanism: c.mechanism, user: c.exchange.User, check: func() (*Session, error) {
		user, current := c.service.credential(c.exchange.User, c.challenged.Mechanism)
		signature, ok := c.exchange.Finish(message)
		if !ok || current != c.challenged { // the password may have changed since the challenge
			return nil, ErrCredentials
		}
		reply = signature
		return c.service.sessionOf(user, c.from), nil
	}})
	return reply, session, err
}

// bearer refuses a token in two steps, as RFC 7628 asks.
func (c *Conversation) bearer(ctx context.Context, message []byte) ([]byte, *Session, error) {
	if c.tokenRefused {
		return nil, nil, errToken
	}
	authorizationID, text, err := sasl.ParseBearer(message)
	if err != nil {
		return nil, nil, c.fail(ctx, err)
	}
	session, err := c.service.try(ctx, attempt{from: c.from, mechanism: c.mechanism, check: func() (*Session, error) {
		id, err := c.service.validators[c.from.Listener].Validate(ctx, text, time.Now())
		switch {
		case errors.Is(err, token.ErrNoKeys):
			return nil, fmt.Errorf("%w: %w", err, ErrBusy)
		case err != nil:
			return nil, err
		case authorizationID != "" && authorizationID != id.Subject:
			return nil, sasl.ErrAuthorizationID
		}
		return c.service.sessionOfToken(id, c.from), nil
	}})
	c.tokenRefused = err != nil && !errors.Is(err, ErrBusy)
	if c.tokenRefused {
		return []byte(`{"status":"invalid_token"}`), nil, nil
	}
	return nil, session, err
}
