package client

import (
	"net/http"
	"testing"

	"millrace/meta/config"
)

func TestWhichOriginsAreForeign(t *testing.T) {
	browser := http.Header{"User-Agent": {"Mozilla/5.0 (X11; Linux x86_64)"}}
	proxiedBrowser := http.Header{"User-Agent": {"A Proxy"}, "Accept-Language": {"en"}}
	settings := config.MQTT{Listeners: []config.MQTTListener{{Host: "own.test"}}, AllowedOrigins: []string{"https://listed.test"}}
	f := func(host, origin string, foreignInBrowser bool) {
		t.Helper()
		judge := func(client http.Header, want bool) {
			t.Helper()
			r := &http.Request{Host: host, Header: client.Clone()}
			r.Header.Set("Origin", origin)
			if got := isForeign(r, &settings); got != want {
				t.Errorf("%v at %s: foreign is %v, want %v", r.Header, host, got, want)
			}
		}
		judge(browser, foreignInBrowser)
		judge(proxiedBrowser, foreignInBrowser && origin != "http://"+host) // It looks like a program that names what it dials.
		judge(http.Header{}, false)
		judge(http.Header{"User-Agent": {"okhttp/4.12.0"}}, false)
	}
	for _, host := range []string{"127.0.0.1:8083", "[::1]:8083", "localhost:8083", "own.test:8083"} {
		for _, origin := range []string{"", "http://" + host, "https://" + host, "https://listed.test"} {
			f(host, origin, false)
		}
		for _, origin := range []string{"null", "file://", "https://other.test", "http://listed.test", "https://listed.test:444",
			"https://listed.test.other.test", "http://localhost:3000", "http://127.0.0.1", "http://" + host + "0"} {
			f(host, origin, true)
		}
	}
	f("Own.test:443", "https://own.test", false)
	f("rebound.test:8083", "http://rebound.test:8083", true)

	// A proxy sends the address of its upstream, or the name without the port.
	f("127.0.0.1:8083", "https://proxy.test:8443", true)
	f("proxy.test", "https://proxy.test:8443", true)

	settings.AllowedOrigins = []string{"*"}
	f("localhost:8083", "null", false)
}
