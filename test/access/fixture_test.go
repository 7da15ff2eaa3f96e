package access

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/meta/config"
	"millrace/test/brokertest"
)

const (
	authorizer = "authorizer.class.name=" + config.StandardAuthorizer
	useSASL    = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"
	mechanisms = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
	password   = "canary-password"
)

// fixture is a secured broker with the users alice, bob and the super user admin.
type fixture struct {
	*testing.T
	broker *brokertest.Broker
	root   *brokertest.Conn // on the admin socket
}

var bootstrap = sync.OnceValue(func() string {
	c := scram.New(scram.SHA256, password)
	return "millrace.bootstrap.users=" + scram.FormatUser("alice", c) +
		"," + scram.FormatUser("bob", c) + "," + scram.FormatUser("admin", c)
})

func settingsOf(list ...string) map[string]string {
	settings := map[string]string{}
	for _, setting := range list {
		key, value, _ := strings.Cut(setting, "=")
		settings[key] = value
	}
	return settings
}

func start(t *testing.T, more ...string) *fixture {
	t.Parallel()
	b := brokertest.Start(t, settingsOf(append([]string{
		authorizer, useSASL, mechanisms, bootstrap(), "super.users=User:admin", "millrace.meta.fsync=false",
	}, more...)...))
	return &fixture{t, b, b.DialLocal(t)}
}

func (f *fixture) dial() *brokertest.Conn { return brokertest.Dial(f, f.broker.Addr) }

func (f *fixture) as(user string) *brokertest.Conn {
	f.Helper()
	c := f.dial()
	f.codes(logIn(c, user, password), 0)
	return c
}

func handshake(c *brokertest.Conn, mechanism string) kmsg.Response {
	return c.Request(&kmsg.SASLHandshakeRequest{Mechanism: mechanism}, 1)
}

func authenticate(c *brokertest.Conn, message string) *kmsg.SASLAuthenticateResponse {
	return c.Request(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)}, 2).(*kmsg.SASLAuthenticateResponse)
}

func logIn(c *brokertest.Conn, user, password string) *kmsg.SASLAuthenticateResponse {
	handshake(c, "PLAIN")
	return authenticate(c, "\x00"+user+"\x00"+password)
}

func (f *fixture) topic(name string) brokertest.Topic {
	f.Helper()
	resp := f.root.Request(createTopics(name), 7).(*kmsg.CreateTopicsResponse)
	f.codes(resp, 0)
	return brokertest.Topic{Name: name, ID: resp.Topics[0].TopicID}
}

func createTopics(names ...string) *kmsg.CreateTopicsRequest {
	req := brokertest.CreateTopicsRequest(false)
	for _, name := range names {
		req.Topics = append(req.Topics, brokertest.NewTopicSpec(name, 1, nil))
	}
	return req
}

// rule parses "[!]OPERATION TYPE [NAME[...] [PRINCIPAL [HOST]]]". "!" denies, "..." marks a prefix, and the default is alice on
// any host.
func rule(text string) (r kmsg.CreateACLsRequestCreation) {
	words := []string{"", "", "*", "User:alice", "*"}
	copy(words, strings.Fields(strings.TrimPrefix(text, "!")))
	r.Operation, _ = kmsg.ParseACLOperation(words[0])
	r.ResourceType, _ = kmsg.ParseACLResourceType(words[1])
	r.ResourceName, r.Principal, r.Host = strings.TrimSuffix(words[2], "..."), words[3], words[4]
	r.ResourcePatternType, r.PermissionType = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLPermissionTypeAllow
	if r.ResourceName != words[2] {
		r.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if text[0] == '!' {
		r.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	if words[1] == "cluster" && words[2] == "*" {
		r.ResourceName = "kafka-cluster"
	}
	return r
}

func createACLs(rules ...string) *kmsg.CreateACLsRequest {
	req := new(kmsg.CreateACLsRequest)
	for _, text := range rules {
		req.Creations = append(req.Creations, rule(text))
	}
	return req
}

// only replaces all ACLs by the given rules.
func (f *fixture) only(rules ...string) {
	f.Helper()
	matchAll := kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	f.root.Request(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{matchAll}}, 3)
	f.codes(f.root.Request(createACLs(rules...), 3), make([]int16, len(rules))...)
}

// codesIn lists all error codes of a response, depth first.
func codesIn(v reflect.Value) (codes []int16) {
	v = reflect.Indirect(v)
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, codesIn(v.Index(i))...)
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() {
			codes = append(codes, int16(code.Int()))
		}
		for i := range v.NumField() {
			codes = append(codes, codesIn(v.Field(i))...)
		}
	}
	return codes
}

func (f *fixture) codes(response any, want ...int16) {
	f.Helper()
	f.equal(codesIn(reflect.ValueOf(response)), want)
}

func (f *fixture) equal(got, want any) {
	f.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.Errorf("got %v, want %v", got, want)
	}
}

func metadata(c *brokertest.Conn, names ...string) *kmsg.MetadataResponse {
	req := &kmsg.MetadataRequest{IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return c.Request(req, 10).(*kmsg.MetadataResponse)
}

func minimal(c *brokertest.Conn, key, version int16, topic brokertest.Topic) kmsg.Response {
	return c.Request(brokertest.Minimal(key, version, topic), version)
}

func batch(bytes int) []byte {
	return brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), strings.Repeat("x", bytes))...).Encode()
}

// closes sends a request and expects the broker to close the connection.
func closes(c *brokertest.Conn, key, version int16) {
	frame, _ := c.Frame(brokertest.Minimal(key, version, brokertest.Topic{Name: "t"}), version)
	c.TrySendFrame(frame)
	c.MustClose()
}
