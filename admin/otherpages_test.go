package admin

import "testing"

func TestPageOfAnotherNodeIsOfferedWhereABrowserReachesIt(t *testing.T) {
	f := func(listen, host, want string) {
		t.Helper()
		if got := pageURL(listen, host, "a.example"); got != want {
			t.Errorf("%s on %s: got %q, want %q", listen, host, got, want)
		}
	}
	f("https://0.0.0.0:9644", "b.example", "https://b.example:9644")
	f("http://[::]:9644", "2001:db8::2", "http://[2001:db8::2]:9644")
	f("http://192.0.2.2:9644", "b.example", "http://192.0.2.2:9644")
	f("https://127.0.0.1:9645", "localhost", "https://localhost:9645")
	f("http://127.0.0.1:9645", "a.example", "http://127.0.0.1:9645")
	f("http://127.0.0.1:9644", "b.example", "")
}
