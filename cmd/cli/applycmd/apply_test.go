package applycmd

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
	"millrace/meta/config"
	"millrace/test/brokertest"
)

// interrupter interrupts a run as soon as a request with its key is under way.
type interrupter struct {
	key    kmsg.Key
	cancel func()
}

func (i interrupter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == i.key {
		i.cancel()
	}
}

// topicSet is a number of topics that apply creates or deletes on a broker.
type topicSet struct {
	*testing.T
	broker     *brokertest.Broker
	cluster    *strimzi.Cluster
	count      int
	partitions string
}

const never kmsg.Key = -1

// change returns how many changes apply has listed, and how many of the topics exist afterwards.
func (s topicSet) change(action strimzi.Action, interruptAt kmsg.Key) (listed, existing int, failure error) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker.Addr), kgo.WithHooks(interrupter{interruptAt, cancel}))
	if err != nil {
		s.Fatal(err)
	}
	defer client.Close()

	var changes []strimzi.Change
	var names []string
	for i := range s.count {
		id := strimzi.ID{Kind: strimzi.Topic, Name: fmt.Sprint("t", i)}
		declared := &strimzi.Declared{ID: id, Items: strimzi.Items{{Type: strimzi.Partitions}: s.partitions}}
		changes = append(changes, strimzi.Change{ID: id, Action: action, Declared: declared})
		names = append(names, id.Name)
	}
	var out, errOut bytes.Buffer
	flags := &remote.Flags{Timeout: time.Minute}
	r := &applier{App: &base.App{Out: &out, Err: &errOut}, session: flags.Session(client), cluster: s.cluster}
	_, failure = r.makeChanges(ctx, changes)

	found, err := topicMetadata(s.Context(), r.session, names)
	if err != nil {
		s.Fatal(err)
	}
	return strings.Count(out.String(), " topic "), len(found), failure
}

func TestInterruptAwaitsTheRequestUnderWayAndSendsNoOther(t *testing.T) {
	s := topicSet{t, brokertest.Start(t, nil), strimzi.NewCluster(), batchTopicsMax + 1, "1"}
	f := func(action strimzi.Action, interruptAt kmsg.Key, wantListed, wantExisting int) {
		t.Helper()
		if listed, existing, err := s.change(action, interruptAt); listed != wantListed || existing != wantExisting || err == nil {
			t.Fatalf("interrupted in %s: %d listed and %d exist, want %d, %d and an error: %v",
				interruptAt.Name(), listed, existing, wantListed, wantExisting, err)
		}
	}
	f(strimzi.Add, kmsg.CreateTopics, batchTopicsMax, batchTopicsMax)
	f(strimzi.Remove, kmsg.Metadata, 0, batchTopicsMax)
	f(strimzi.Remove, kmsg.DeleteTopics, batchPartitionsMax/partitionsAssumed, batchTopicsMax-batchPartitionsMax/partitionsAssumed)
}

func TestNearlyFullNodeTakesTheTopicsThatFit(t *testing.T) {
	b := brokertest.Start(t, map[string]string{config.BudgetPartitions: "250000"}) // about 100 replicas
	listed, existing, err := topicSet{t, b, strimzi.NewCluster(), 20, "10"}.change(strimzi.Add, never)
	if listed == 0 || listed != existing || err == nil || !strings.Contains(err.Error(), config.BudgetPartitions) {
		t.Errorf("%d listed and %d exist, want some of each and a refusal that names the budget: %v", listed, existing, err)
	}
}
