package mqtt

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/certs/certstest"
	"millrace/access/scram"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// secured starts a broker with the users root, anna and bert. Its Kafka port is User:ANONYMOUS.
func secured(t *testing.T, pairs ...string) *fixture {
	return own(t, append(pairs, authorizer, "super.users=User:root")...).addUsers()
}

func (f *fixture) addUsers() *fixture {
	f.conn = f.broker.DialLocal(f)
	for _, name := range []string{"root", "anna", "bert"} {
		response := f.conn.Request(bt.SetPasswordRequest(name, "secret-"+name, scram.SHA256), 0)
		f.equal(response.(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode, 0)
	}
	return f
}

// acl creates rules of the form "allow anna read topic mqtt:a/#".
func (f *fixture) acl(rules ...string) {
	f.Helper()
	for _, rule := range rules {
		w := strings.Fields(rule)
		c := kmsg.CreateACLsRequestCreation{
			Principal: "User:" + w[1], Host: "127.0.0.0/8",
			ResourceName: w[4], ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		}
		c.PermissionType, _ = kmsg.ParseACLPermissionType(w[0])
		c.Operation, _ = kmsg.ParseACLOperation(w[2])
		c.ResourceType, _ = kmsg.ParseACLResourceType(w[3])
		response := f.conn.Request(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{c}}, 3)
		f.equal(response.(*kmsg.CreateACLsResponse).Results[0].ErrorCode, 0)
	}
}

func as(name string, p packet.Connect) packet.Connect {
	p.Username, p.Password = []byte(name), []byte("secret-"+name)
	return p
}

func clean(v packet.Version) packet.Connect { return packet.Connect{Version: v, CleanStart: true} }

func (f *fixture) login(name string) *bt.MQTT {
	f.Helper()
	return f.connect(as(name, clean(v5)), newSession)
}

func (f *fixture) logged(text string) {
	f.Helper()
	bt.Eventually(f, "the log has "+text, func() bool { return strings.Contains(f.broker.Log(), text) })
}

func TestSecuredBrokerHasNoOpenMQTTPort(t *testing.T) {
	users := "millrace.bootstrap.users=" + scram.FormatUser("u", scram.New(scram.SHA256, "p"))
	for name, setting := range map[string]string{"ACLs": authorizer, "users": users} {
		t.Run(name, func(t *testing.T) {
			f := own(t, setting, "super.users=User:ANONYMOUS;User:root").addUsers()
			f.connect(clean(v5), "20 008700", "closed")
			f.connect(clean(v3), "20 0005", "closed")
			f.connect(as("nobody", clean(v3)), "20 0004", "closed")
			wrong := as("anna", clean(v5))
			wrong.Username = []byte("root")
			early := message("early", "x", 0)
			bt.DialMQTT(t, f.addr, v5).Send(early.Append(bt.MQTTConnect(wrong), v5)).Expect("20 008600", "closed")
			wrong.Password = nil
			f.connect(wrong, "20 008700", "closed")
			bt.DialMQTT(t, f.addr, v5).Send(packet.AppendHead(nil, packet.TypeConnect, 100_000)).Expect("closed")
			f.login("root").Publish(message("large", strings.Repeat("x", 100_000), 1))
			f.equal(f.stored("mqtt", "early"), "")
			f.logged("neither a password nor a certificate")
			f.equal(strings.Contains(f.broker.Log(), "secret-"), false)
		})
	}
}

func TestAdmittedAnonymousClientsFollowACLs(t *testing.T) {
	f := secured(t, "millrace.mqtt.allow.anonymous=true")
	f.acl("allow ANONYMOUS write topic mqtt:public")
	f.mayNotPublish(f.client(v5).Publish(message("public", "x", 1)), "private")
}

func TestLoginOverTLSAndSecureWebSocket(t *testing.T) {
	ca := certstest.New(t)
	f := secured(t, "millrace.mqtt.listeners=127.0.0.1:0,mqtts://127.0.0.1:0,wss://127.0.0.1:0",
		"ssl.keystore.location="+ca.Keystore(ca.Server()), "ssl.truststore.location="+ca.File,
		"listener.name.mqtts.ssl.client.auth=requested", "listener.name.mqtts.ssl.principal.mapping.rules=RULE:^CN=(d.*)$/$1/")
	f.acl("allow * write topic mqtt:d/%u")
	dial := func(p packet.Connect, want string, own ...tls.Certificate) *bt.MQTT {
		socket, err := tls.Dial("tcp", f.broker.MQTTAddr(t, "mqtts"), ca.ClientConfig(own...))
		if err != nil {
			t.Fatal(err)
		}
		c := bt.NewMQTT(t, socket, v5).Send(bt.MQTTConnect(p))
		c.Expect(want)
		return c
	}
	dial(clean(v5), "20 008700")
	dial(clean(v5), "20 008700", ca.Client("unmapped"))
	dial(as("anna", clean(v5)), newSession).Publish(message("d/anna", "x", 1))
	c := dial(packet.Connect{Version: v5, Username: []byte("anna")}, newSession, ca.Client("d7"))
	f.mayNotPublish(c.Publish(message("d/d7", "x", 1)), "d/anna")

	dialer := websocket.Dialer{TLSClientConfig: ca.ClientConfig(), Subprotocols: []string{"mqtt"}}
	for code, p := range map[byte]packet.Connect{0: as("anna", clean(v3)), 5: clean(v3)} {
		socket, _, err := dialer.Dial("wss://"+f.broker.MQTTAddr(t, "wss"), nil)
		if err != nil {
			t.Fatal(err)
		}
		socket.WriteMessage(websocket.BinaryMessage, bt.MQTTConnect(p))
		_, connack, _ := socket.ReadMessage()
		f.equal(connack, []byte{packet.TypeConnack, 2, 0, code})
		socket.Close()
	}
}

func TestClientIDOfAnotherUserIsAnotherSession(t *testing.T) {
	f := secured(t)
	f.acl("allow * all topic mqtt")
	anna := f.connect(as("anna", persistent(v5, "id")), newSession).Subscribe("a", 1)
	f.connect(as("bert", persistent(v5, "id")), newSession)
	anna.Disconnect()
	f.connect(as("bert", packet.Connect{Version: v5, ClientID: []byte("id"), CleanStart: true}), newSession).Publish(message("a", "x", 1))
	f.restart(f.broker.Kill)
	anna = f.connect(as("anna", persistent(v5, "id")), oldSession, "a x q1")
	f.connect(as("anna", persistent(v5, "id")), oldSession)
	f.disconnected(anna, "8e")
}

func TestDeletedUserIsDisconnectedWithoutWill(t *testing.T) {
	f := secured(t)
	f.acl("allow * all topic mqtt")
	anna, bert := f.connect(as("anna", withWill(clean(v5), "will")), newSession), f.login("bert")
	f.conn.Request(bt.DeleteUserRequest("anna"), 0)
	f.disconnected(anna, "87")
	f.connect(as("anna", clean(v5)), "20 008600")
	f.logged("MQTT will dropped")
	f.equal(f.stored("mqtt", "will"), "")
	bert.Ping()
}
