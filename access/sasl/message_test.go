package sasl

import (
	"strings"
	"testing"
)

func FuzzMessages(f *testing.F) {
	f.Add("u\x00u\x00pw")
	f.Add("n,a=u=3D,\x01host=h\x01auth=Bearer abc\x01\x01")
	f.Fuzz(func(t *testing.T, message string) {
		if user, password, err := ParsePlain([]byte(message)); err == nil &&
			strings.TrimPrefix(message, user) != "\x00"+user+"\x00"+password {
			t.Fatalf("user %q, password %q", user, password)
		}
		if _, token, err := ParseBearer([]byte(message)); err == nil &&
			(!strings.Contains(message, token) || strings.Contains(token, "\x01")) {
			t.Fatalf("token %q", token)
		}
	})
}
