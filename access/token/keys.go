package token

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	keySetBytesMax = 1 << 20
	faultsMax      = 10 // the most unusable keys that are reported
	loadTimeout    = 5 * time.Second
	loadInterval   = 10 * time.Second // minimum time between loads, since anyone can send an unknown key ID
)

// ErrNoKeys means that no key set has been loaded yet, so the token's validity is unknown.
var ErrNoKeys = errors.New("the key set at sasl.oauthbearer.jwks.endpoint.url has not been loaded")

// keySource loads a key set and caches the last one that loaded successfully.
type keySource struct {
	url     string
	refresh time.Duration
	log     *slog.Logger
	set     atomic.Pointer[keySet]

	loading sync.Mutex // held while loading; only logins with an unknown key wait for it
	tried   time.Time
	faults  string // the unusable keys as last logged
}

type keySet struct {
	jose.JSONWebKeySet
	loaded time.Time
}

func (s *keySet) matching(id string) []jose.JSONWebKey {
	if id == "" && len(s.Keys) == 1 {
		return s.Keys
	}
	return s.Key(id)
}

func (k *keySource) find(ctx context.Context, id string, now time.Time) ([]jose.JSONWebKey, error) {
	if set := k.set.Load(); set == nil || len(set.matching(id)) == 0 {
		k.loading.Lock()
	} else if now.Sub(set.loaded) < k.refresh || !k.loading.TryLock() {
		return set.matching(id), nil
	}
	defer k.loading.Unlock()
	if now.Sub(k.tried) >= loadInterval {
		k.tried = now
		if keys, err := k.load(ctx); err != nil {
			k.log.Warn("cannot load sasl.oauthbearer.jwks.endpoint.url; the previous keys, if any, stay in use", "err", err)
		} else {
			k.set.Store(&keySet{keys, now})
		}
	}
	if set := k.set.Load(); set != nil {
		return set.matching(id), nil
	}
	return nil, ErrNoKeys
}

func (k *keySource) load(ctx context.Context) (set jose.JSONWebKeySet, err error) {
	body, err := k.open(ctx)
	if err != nil {
		return set, err
	}
	defer body.Close()
	var document struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(body, keySetBytesMax)).Decode(&document); err != nil {
		return set, fmt.Errorf("not a JSON key set of at most 1 MiB: %w", err)
	}
	var faults []string
	for i, raw := range document.Keys {
		var key jose.JSONWebKey
		var head struct{ Kid, Use string }
		_ = json.Unmarshal(raw, &head) // key.UnmarshalJSON reports any error below.
		switch err := key.UnmarshalJSON(raw); {
		case head.Use != "" && head.Use != "sig": // Providers also list their encryption keys.
		case err == nil && key.IsPublic():
			set.Keys = append(set.Keys, key)
		case len(faults) < faultsMax:
			err = cmp.Or(err, errors.New("it is not a public key"))
			faults = append(faults, fmt.Sprintf("key %d (kid %.100q): %.200v", i+1, head.Kid, err))
		}
	}
	if len(set.Keys) == 0 {
		return set, errors.New(strings.Join(slices.Insert(faults, 0, "the key set has no public signing key"), "; "))
	}
	if text := strings.Join(faults, "; "); text != k.faults {
		k.faults = text
		if text != "" {
			k.log.Warn("keys at sasl.oauthbearer.jwks.endpoint.url cannot be used, so the tokens that they sign are refused", "keys", text)
		}
	}
	return set, nil
}

func (k *keySource) open(ctx context.Context) (io.ReadCloser, error) {
	if u, err := url.Parse(k.url); err == nil && u.Scheme == "file" {
		return os.Open(cmp.Or(u.Opaque, u.Path))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	client := http.Client{
		Timeout:       loadTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("the provider answered with status %d (redirects are not followed)", response.StatusCode)
	}
	return response.Body, nil
}
