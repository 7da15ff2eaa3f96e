package mqtt

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// listing describes whether topics are flagged as internal, and their replication factors, once a broker knows them all.
func listing(t *testing.T, b *bt.Broker, names ...string) (text string) {
	c := bt.Dial(t, b.Addr)
	for _, name := range names {
		var topic kmsg.MetadataResponseTopic
		bt.Eventually(t, name+" exists", func() bool {
			topic = c.Request(bt.MetadataRequest(name), 12).(*kmsg.MetadataResponse).Topics[0]
			return len(topic.Partitions) > 0
		})
		request := kmsg.NewPtrDescribeTopicPartitionsRequest()
		request.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}
		described := c.Request(request, 0).(*kmsg.DescribeTopicPartitionsResponse).Topics[0]
		bt.Want(t, "DescribeTopicPartitions flags "+name, described.IsInternal, topic.IsInternal)
		text += fmt.Sprintf("%s %t %d; ", name, topic.IsInternal, len(topic.Partitions[0].Replicas))
	}
	return text
}

func TestQ67Q68StateTopicsAreInternalAndReplicated(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	c := bt.NewCluster(t, 3, "default.replication.factor=1")
	maps.Copy(c.Node(1).Settings, settings())
	c.Start(t)
	on(t, c.Node(1).Broker).client(v3)
	for _, n := range c.Nodes {
		bt.Want(t, "the topics", listing(t, n.Broker, "mqtt", "mqtt.sessions", "mqtt.retained"),
			"mqtt false 1; mqtt.sessions true 3; mqtt.retained true 3; ")
	}
}

func TestQ67NamesakeInAClusterWithoutMQTT(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, nil)
	for _, name := range []string{"mqtt.retained", "_millrace_apply"} {
		bt.Dial(t, b.Addr).Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, 1, map[string]string{"cleanup.policy": "compact"})), 7)
	}
	bt.Want(t, "the topics", listing(t, b, "mqtt.retained", "_millrace_apply"), "mqtt.retained false 1; _millrace_apply true 1; ")
}

func TestQ69GuideKeepsSparkplugsOrder(t *testing.T) {
	f := own(t, "num.partitions=6")
	guide, err := os.ReadFile("../../docs/mqtt.md")
	f.equal(err, nil)
	binary, err := bt.Binary()
	f.equal(err, nil)
	command := regexp.MustCompile(`millrace (topic create sparkplug .*)`).FindSubmatch(guide)[1]
	args := append(strings.Fields(strings.ReplaceAll(string(command), "'", "")), "--broker", f.broker.Addr)
	if out, err := exec.Command(binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	host := f.client(v3).Subscribe("spBv1.0/#", 1)
	kinds := []string{"NBIRTH/edge", "DBIRTH/edge/press", "DBIRTH/edge/pump", "NDATA/edge", "DDATA/edge/press", "DDATA/edge/pump"}
	const messages = 256
	var burst []byte
	for seq := range messages {
		p := message("spBv1.0/plant/"+kinds[seq%len(kinds)], strconv.Itoa(seq), 1)
		p.ID += uint16(seq)
		burst = p.Append(burst, v3)
	}
	f.client(v3).Send(burst)
	for seq := range messages {
		host.Ack(packet.TypePuback, host.Expect(fmt.Sprintf("spBv1.0/plant/%s %d q1*", kinds[seq%len(kinds)], seq)).ID)
	}
}
