package mqtt

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"millrace/access/certs/certstest"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// fromPage connects as a browser does for a page, and returns the HTTP status of a refusal or else the return code of CONNACK.
func (f *fixture) fromPage(origin, scheme string, client *tls.Config, p packet.Connect) int {
	f.Helper()
	dialer := websocket.Dialer{Subprotocols: []string{"mqtt"}, TLSClientConfig: client}
	c, response, err := dialer.Dial(scheme+"://"+f.broker.MQTTAddr(f, scheme), http.Header{"Origin": {origin}, "User-Agent": {"Mozilla/5.0"}})
	if response == nil {
		f.Fatal(err)
	}
	if err != nil {
		return response.StatusCode
	}
	defer c.Close()
	c.WriteMessage(websocket.BinaryMessage, bt.MQTTConnect(p))
	_, connack, err := c.ReadMessage()
	if err != nil {
		f.Fatal(err)
	}
	return int(connack[3])
}

func TestQ70ForeignPageIsRefusedWithoutLogins(t *testing.T) {
	f := own(t)
	f.equal(f.fromPage("https://other.test", "ws", nil, clean(v5)), http.StatusForbidden)
	f.logged("https://other.test")
	f.equal(f.fromPage("http://"+f.broker.MQTTAddr(t, "ws"), "ws", nil, clean(v5)), 0)

	f.reconfigure("millrace.mqtt.allowed.origins=HTTPS://Other.test:443/")
	f.equal(f.fromPage("https://other.test", "ws", nil, clean(v5)), 0)
	f.equal(f.fromPage("https://third.test", "ws", nil, clean(v5)), http.StatusForbidden)
}

func TestQ70ForeignPageNeedsAPassword(t *testing.T) {
	ca := certstest.New(t)
	f := secured(t, "millrace.mqtt.listeners=127.0.0.1:0,wss://127.0.0.1:0", "millrace.mqtt.allow.anonymous=true",
		"ssl.keystore.location="+ca.Keystore(ca.Server()), "ssl.truststore.location="+ca.File, "ssl.client.auth=requested")
	for _, client := range []*tls.Config{ca.ClientConfig(), ca.ClientConfig(ca.Issue(pkix.Name{CommonName: "anna"}, time.Hour))} {
		f.equal(f.fromPage("https://other.test", "wss", client, clean(v5)), int(packet.NotAuthorized))
		f.equal(f.fromPage("https://other.test", "wss", client, as("anna", clean(v5))), 0)
		f.equal(f.fromPage("https://"+f.broker.MQTTAddr(t, "wss"), "wss", client, clean(v5)), 0)
	}
	f.logged("millrace.mqtt.allowed.origins")
}

func TestQ71MalformedConnectIsLoggedWithItsRule(t *testing.T) {
	f := own(t)
	connect := func(rest string) string {
		return string(bt.MQTTFrame(packet.TypeConnect, []byte("\x00\x04MQTT"+rest)...))
	}
	cases := [][2]string{
		{"\xc0\x00", "the first packet must be CONNECT"},
		{"\x10\xff\xff\xff\xff\x01", "at most four bytes"},
		{"\x10\xff\xff\xff\x7f", "must fit millrace.mqtt.packet.bytes.max"},
		{"\x10\x02\x00\x00", "the protocol name"},
		{connect("\x06\x02\x00\x00\x00\x00"), "the protocol level"},
		{connect("\x04\x03\x00\x00\x00\x00"), "the reserved flag"},
		{connect("\x04\x0a\x00\x00\x00\x00"), "without a will"},
		{connect("\x04\x42\x00\x00\x00\x00\x00\x07hunter2"), "a password needs a user name"},
		{connect("\x04\x02\x00\x00\x00\x02a\n"), "the client id must be"},
		{connect("\x04\x00\x00\x00\x00\x00"), "an empty client id"},
		{connect("\x04\x06\x00\x00\x00\x00\x00\x01#\x00\x00"), "contain + or #"},
		{connect("\x04\xc2\x00\x00\x00\x00\x00\x01u\x00\x09hunter2"), "the password must be complete"},
		{connect("\x05\x02\x00\x00\x03\x21\x00\x00\x00\x00"), "its properties"},
		{connect("\x04\x02\x00\x00\x00\x00x"), "no bytes may follow"},
	}
	for _, c := range cases {
		for range 3 {
			for client := bt.DialMQTT(t, f.addr, v3).Send([]byte(c[0])); client.Next().String() != "closed"; {
			}
		}
		f.logged(c[1])
	}

	warnings := 0
	for line := range strings.Lines(f.broker.Log()) {
		if strings.Contains(line, "MQTT CONNECT refused") && strings.Contains(line, "WARN") && strings.Contains(line, "127.0.0.1:") {
			warnings++
		}
	}
	f.equal(warnings, len(cases))
	f.equal(strings.Contains(f.broker.Log(), "hunter2"), false)
}
