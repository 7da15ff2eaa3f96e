package operations

import (
	"os"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestPageShowsMQTTSessions(t *testing.T) {
	browser := startChromium(t)
	b := bt.Start(t, map[string]string{"millrace.mqtt.listeners": "127.0.0.1:0"})
	c := bt.DialMQTT(t, b.MQTTAddr(t, "mqtt"), packet.V5).
		Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, ClientID: []byte("<b>press4")}))
	c.Expect("20 0000*")
	c.Subscribe("plant1/#", 1).Subscribe("$share/workers/jobs", 1)
	browser.show("http://"+b.AdminAddr+"/#/mqtt", 1200, 600, "dark")
	browser.await("the session", `/Clients\s+MQTT.*<b>press4.*plant1\/# \(QoS 1\)/s.test(document.body?.innerText)`)
	if dir := os.Getenv("MILLRACE_TEST_SHOTS"); dir != "" {
		browser.shot(dir + "/mqtt.png")
	}
	for _, fault := range browser.reported() {
		t.Errorf("the browser reports: %s", fault)
	}
}
