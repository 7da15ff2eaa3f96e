package token

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/access/token/tokentest"
)

func validator(url string) *Validator {
	return New(Options{KeysURL: url, KeysRefresh: time.Minute, SubjectClaim: "sub"}, slog.New(slog.DiscardHandler))
}

func TestKeysRotateAndSurviveAnOutage(t *testing.T) {
	var current atomic.Pointer[tokentest.Issuer]
	var loads atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		loads.Add(1)
		if current.Load() == nil {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
			return
		}
		w.Write(current.Load().KeySet())
	}))
	defer provider.Close()
	v, start, a, b := validator(provider.URL), time.Now(), tokentest.New("a"), tokentest.New("b")
	f := func(second time.Duration, served, signer *tokentest.Issuer, valid bool, wantLoads int32) {
		t.Helper()
		current.Store(served)
		if _, err := v.Validate(t.Context(), signer.Token(nil), start.Add(second*time.Second)); (err == nil) != valid ||
			loads.Load() != wantLoads {
			t.Fatalf("%v after %d loads", err, loads.Load())
		}
	}
	f(0, nil, a, false, 1)
	f(10, a, a, true, 2)
	f(11, b, b, false, 2)
	f(20, b, b, true, 3)
	f(21, b, a, false, 3)
	f(100, nil, b, true, 4)
	f(110, a, b, false, 5)
}

func TestUnusableKeysAreNamedOnce(t *testing.T) {
	const bad = `{"kty":"RSA","kid":"cut","n":"AQAB"},{"kty":"oct","kid":"shared","k":"c2VzYW1l"},{"kty":"new","kid":"other","use":"enc"}`
	var log strings.Builder
	path := filepath.Join(t.TempDir(), "keys")
	v := New(Options{KeysURL: "file:" + path}, slog.New(slog.NewTextHandler(&log, nil)))
	load := func(set string) error {
		return errors.Join(os.WriteFile(path, []byte(set), 0o600), v.CheckFile(t.Context()))
	}
	mixed := strings.Replace(string(tokentest.New("a").KeySet()), `{"kty":"new"}`, bad, 1)
	if err := errors.Join(load(mixed), load(mixed)); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{`"cut`: 1, `"shared`: 1, `"other`: 0, "c2VzYW1l": 0} {
		if strings.Count(log.String(), text) != want {
			t.Errorf("%s is not logged %d times: %s", text, want, &log)
		}
	}
	if err := load(`{"keys":[` + bad + `]}`); err == nil || !strings.Contains(err.Error(), `"cut"`) {
		t.Errorf("a set without a usable key: %v", err)
	}
}

func FuzzValidate(f *testing.F) {
	path := filepath.Join(f.TempDir(), "keys")
	if err := os.WriteFile(path, tokentest.New("a").KeySet(), 0o600); err != nil {
		f.Fatal(err)
	}
	v := validator("file:" + path)
	f.Add(tokentest.New("a").Token(nil))
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := v.Validate(t.Context(), text, time.Now()); err == nil {
			t.Fatal("accepted without the key")
		}
	})
}
