// Package token validates signed JSON Web Tokens against the key set of an identity provider.
package token

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const (
	nameBytesMax = 1000 // maximum length of a subject or group name
	groupsMax    = 1000
)

// algorithms excludes "none", and also HMAC, with which a public key could be used as the secret.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// Options configure a Validator.
type Options struct {
	KeysURL      string // file:, https: or http:
	KeysRefresh  time.Duration
	Issuer       string   // not checked if empty
	Audiences    []string // a token needs one of them; not checked if empty
	SubjectClaim string
	GroupsClaim  string // if empty, tokens have no groups
	ClockSkew    time.Duration
}

// Validator checks tokens. It is safe for concurrent use.
type Validator struct {
	o    Options
	keys keySource
}

// New returns a validator, which loads its keys when it first needs them.
func New(o Options, log *slog.Logger) *Validator {
	return &Validator{o: o, keys: keySource{url: o.KeysURL, refresh: o.KeysRefresh, log: log}}
}

// CheckFile returns an error if the keys are in a file that cannot be used. It does not check URLs, because a provider that is
// down must not prevent startup.
func (v *Validator) CheckFile(ctx context.Context) (err error) {
	if strings.HasPrefix(v.o.KeysURL, "file:") {
		v.keys.loading.Lock()
		defer v.keys.loading.Unlock()
		_, err = v.keys.load(ctx)
	}
	return err
}

// Identity holds the claims of a valid token that identify its bearer.
type Identity struct {
	Subject string
	Groups  []string // sorted, without duplicates or NUL bytes
	Expires time.Time
}

// Validate checks a token. It may block while it loads keys from the provider. Errors are meant for the operator and never
// quote the token.
func (v *Validator) Validate(ctx context.Context, text string, now time.Time) (id Identity, err error) {
	parsed, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return id, errors.New("the token is not a JWT signed with RSA, ECDSA or EdDSA")
	}
	header := parsed.Headers[0]
	keys, err := v.keys.find(ctx, header.KeyID, now)
	if err != nil {
		return id, err
	}
	for _, key := range keys {
		var claims jwt.Claims
		var all map[string]any
		if (key.Algorithm == "" || key.Algorithm == header.Algorithm) && parsed.Claims(key.Key, &claims, &all) == nil {
			id.Subject, _ = all[v.o.SubjectClaim].(string)
			if strings.TrimSpace(id.Subject) == "" || len(id.Subject) > nameBytesMax {
				return id, fmt.Errorf("the token's claim %s must be a string of 1 to %d bytes", v.o.SubjectClaim, nameBytesMax)
			}
			id.Expires, err = v.checkClaims(claims, now)
			if err == nil && v.o.GroupsClaim != "" {
				id.Groups, err = groupsOf(all, v.o.GroupsClaim)
			}
			return id, err
		}
	}
	return id, errors.New("no key of the key set verifies the token, or its claims are malformed")
}

// groupsOf returns the groups in a claim. It refuses a claim that it cannot read completely, because dropping a group would
// bypass that group's DENY rules.
func groupsOf(claims map[string]any, name string) (groups []string, _ error) {
	value := claimAt(claims, name)
	list, ok := value.([]any)
	if !ok && value != nil {
		list = []any{value}
	}
	for _, element := range list {
		group, ok := element.(string)
		if !ok || len(list) > groupsMax || len(group) > nameBytesMax || strings.Contains(group, "\x00") {
			return nil, fmt.Errorf("the token's claim %s must be a string or a list of at most %d strings, of at most %d bytes each",
				name, groupsMax, nameBytesMax)
		}
		if group != "" {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

// claimAt looks up a claim, treating dots as nesting. It tries the whole name first, since claim names are often URLs.
func claimAt(claims map[string]any, name string) any {
	if value, ok := claims[name]; ok {
		return value
	}
	for i, c := range name {
		if inner, ok := claims[name[:i]].(map[string]any); ok && c == '.' {
			return claimAt(inner, name[i+1:])
		}
	}
	return nil
}

func (v *Validator) checkClaims(claims jwt.Claims, now time.Time) (time.Time, error) {
	if claims.Expiry == nil {
		return time.Time{}, errors.New("the token has no exp claim")
	}
	expires := claims.Expiry.Time()
	if !expires.After(now) {
		expires = expires.Add(v.o.ClockSkew)
	}
	return expires, claims.ValidateWithLeeway(jwt.Expected{Issuer: v.o.Issuer, AnyAudience: v.o.Audiences, Time: now}, v.o.ClockSkew)
}
