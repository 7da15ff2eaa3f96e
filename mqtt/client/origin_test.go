package client

import (
	"net/http"
	"testing"

	"millrace/meta/config"
)

func TestWhichOriginsAreForeign(t *testing.T) {
	const browser, library = "Mozilla/5.0 (X11; Linux x86_64)", ""
	settings := config.MQTT{Listeners: []config.MQTTListener{{Host: "own.test"}}, AllowedOrigins: []string{"https://listed.test"}}
	f := func(agent, host, origin string, want bool) {
		t.Helper()
		r := &http.Request{Host: host, Header: http.Header{"Origin": {origin}, "User-Agent": {agent}}}
		if got := isForeign(r, &settings); got != want {
			t.Errorf("%q at %s from %q: foreign is %v, want %v", agent, host, origin, got, want)
		}
	}
	for _, agent := range []string{browser, library} {
		for _, host := range []string{"127.0.0.1:8083", "[::1]:8083", "localhost:8083", "own.test:8083"} {
			for _, origin := range []string{"", "http://" + host, "https://" + host, "https://listed.test"} {
				f(agent, host, origin, false)
			}
			for _, origin := range []string{"null", "file://", "https://other.test", "http://listed.test", "https://listed.test:444",
				"https://listed.test.other.test", "http://localhost:3000", "http://127.0.0.1", "http://" + host + "0"} {
				f(agent, host, origin, true)
			}
		}
	}
	f(library, "Alias.test:8083", "http://alias.test:8083", false)
	f(library, "alias.test:443", "https://alias.test", false)
	f(library, "alias.test", "http://alias.test:80", false)
	f(browser, "rebound.test:8083", "http://rebound.test:8083", true)

	settings.AllowedOrigins = []string{"*"}
	f(browser, "localhost:8083", "null", false)
}
