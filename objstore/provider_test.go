package objstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"sync/atomic"
	"testing"
	"time"
)

// The providers are only inspected: the one for Instance is never asked for a key.
func TestOnlyInstanceLeadsToAMetadataService(t *testing.T) {
	for _, o := range []S3Options{{}, {Key: Key{ID: "without a secret"}}, {KeyFile: t.TempDir() + "/missing"}} {
		given, ok := o.provider().(givenKey)
		if !ok {
			t.Fatalf("%+v has a provider of type %T", o, o.provider())
		}
		if _, err := given.Retrieve(); !errors.Is(err, ErrDenied) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, ok := (S3Options{Instance: true}).provider().(*instanceKey); !ok {
		t.Error("Instance has no effect")
	}
}

// The provider is pointed at a mock, and its client can dial nothing else.
func TestInstanceKeyFromAMock(t *testing.T) {
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
	} {
		t.Setenv(name, "")
	}
	var hasRole atomic.Bool
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !hasRole.Load():
			http.NotFound(w, r)
		case path.Base(r.URL.Path) == "role":
			fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"id","SecretAccessKey":"secret","Token":"token",`+
				`"Expiration":"2200-01-01T00:00:00Z"}`)
		default:
			fmt.Fprint(w, "role")
		}
	}))
	defer mock.Close()
	k := S3Options{Instance: true}.provider().(*instanceKey)
	k.Endpoint = mock.URL
	k.Client.Transport = &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", mock.Listener.Addr().String())
		}}
	if _, err := k.RetrieveWithCredContext(nil); !errors.Is(err, ErrDenied) {
		t.Errorf("without a role: %v", err)
	}
	hasRole.Store(true)
	if v, err := k.RetrieveWithCredContext(nil); err != nil || v.AccessKeyID != "id" || v.SessionToken != "token" || k.IsExpired() {
		t.Errorf("%+v, %v", v, err)
	}
	hasRole.Store(false)
	if v, err := k.RetrieveWithCredContext(nil); err != nil || v.AccessKeyID != "id" || k.IsExpired() {
		t.Errorf("after a failed refresh: %+v, %v", v, err)
	}
	k.last.Expiration = time.Now()
	if _, err := k.RetrieveWithCredContext(nil); !errors.Is(err, ErrDenied) {
		t.Errorf("with an expired key: %v", err)
	}
}
