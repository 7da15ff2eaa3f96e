package remote

import (
	"testing"

	"millrace/cmd/clientconfig"
)

func TestPasswordLeavesTheHostOnlyEncrypted(t *testing.T) {
	for address, want := range map[string]string{"[::1]:1": "http://[::1]:1", "b.invalid:1": "https://b.invalid:1",
		"http://b.invalid:1/#/": "http://b.invalid:1"} {
		if got := (&AdminClient{Address: address, Config: clientconfig.Config{User: "anna"}}).BaseURL(); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}
