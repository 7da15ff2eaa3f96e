package mqtt

import (
	"crypto/tls"
	"io"
	"net/http"
	"regexp"
	"testing"

	"millrace/access/certs/certstest"
	bt "millrace/test/brokertest"
)

// counted waits until a series of a secured broker is above 0.
func (f *fixture) counted(series string) {
	f.Helper()
	bt.Eventually(f, series, func() bool {
		resp, err := http.Get("http://root:secret-root@" + f.broker.AdminAddr + "/metrics")
		if err != nil {
			f.Fatal(err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return regexp.MustCompile(regexp.QuoteMeta(series) + " [1-9]").Match(text)
	})
}

func TestHandshakesOfDevicesAreCounted(t *testing.T) {
	ca := certstest.New(t)
	f := secured(t, "millrace.mqtt.listeners=127.0.0.1:0,mqtts://127.0.0.1:0", "ssl.keystore.location="+ca.Keystore(ca.Server()))
	socket, err := tls.Dial("tcp", f.broker.MQTTAddr(t, "mqtts"), ca.ClientConfig())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	f.counted("tls_handshakes_total")
	bt.DialMQTT(t, f.broker.MQTTAddr(t, "mqtts"), v5).Send(bt.MQTTConnect(clean(v5)))
	f.counted("tls_handshakes_failed_total")
}
