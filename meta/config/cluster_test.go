package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func parsePairs(pairs ...string) (*Broker, error) {
	settings := Settings{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		settings[name] = Setting{Value: value}
	}
	return ParseBroker(settings)
}

func TestClusterListsAsPeopleTypeThem(t *testing.T) {
	f := func(list, want string) {
		t.Helper()
		for _, name := range []string{bootstrapServers, quorumVoters} {
			b, err := parsePairs(name + "=" + list)
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(b.Cluster.Enabled, b.Cluster.Addresses)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%s=%s: got %s, want %s", name, list, got, want)
			}
		}
	}
	f("", "false []")
	f(`"B:1, a ;c.example.:03,"`, "true [b:1 a:9093 c.example.:3]")
	f("1@a:1 PEER://b:2/", "true [a:1 b:2]")
	f("[0::1]:1,::2,[::3]", "true [[::1]:1 [::2]:9093 [::3]:9093]")
	f("a,A:9093", "twice")
	f("0.0.0.0:9093", "cannot connect")
	f("a:0", "cannot connect")
	f("a:90933", "65535")
	for _, typo := range []string{"a:1b:2", "a.9093", "a:1,9094", "10.0.0.256:1", ":9093", "$NODE:1"} {
		f(typo, "is not HOST:PORT")
	}
}

func TestPeerListenerServesNoClients(t *testing.T) {
	f := func(want string, pairs ...string) {
		t.Helper()
		b, err := parsePairs(pairs...)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(len(b.Listeners), b.Cluster.Listener)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", pairs, got, want)
		}
	}
	const list, mapped = bootstrapServers + "=a", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,C:PLAINTEXT"
	f("1 <nil>", list)
	f("1 &{PEER PLAINTEXT a 2 a 2}", list, peerListen+"=a:2")
	f("1 &{PEER PLAINTEXT  2 b 3}", list, peerListen+"=:2", "advertised.listeners=PEER://b:3")
	f("1 &{PEER PLAINTEXT  2  0}", "listeners=PLAINTEXT://a:1,peer://:2")
	f("1 &{C PLAINTEXT a 2 a 2}", list, mapped, "listeners=PLAINTEXT://a:1,C://a:2", "controller.listener.names=c")
	f("1 <nil>", mapped, "listeners=PLAINTEXT://a:1,C://a:2", "controller.listener.names=c")
	f("different ports", list, peerListen+"=:9092")
	f("also a broker", list, "listeners=PEER://a:2")
	f("more than one", list, "listeners=PLAINTEXT://a:1,PEER://a:2", peerListen+"=a:3")
}

func TestClusterRulesSpareABrokerAlone(t *testing.T) {
	for _, pair := range []string{
		heartbeatInterval + "=-1", sessionTimeout + "=600", "replica.lag.time.max.ms=0", "millrace.meta.fsync=false",
	} {
		b, err := parsePairs(pair)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.AsMember(); err == nil {
			t.Errorf("a member accepts %s", pair)
		}
	}
	alone := mustBroker(t, nil)
	member, _ := alone.AsMember()
	member, _, _ = member.Reread(alone)
	for b, want := range map[*Broker]string{alone: "9000", member: "3000"} {
		for _, e := range NewResolver(b, nil, nil).DescribeBroker(true) {
			if e.Name == sessionTimeout && e.Value != want {
				t.Errorf("described as %s, want %s", e.Value, want)
			}
		}
	}
	if member.Cluster.SessionTimeout != 3*time.Second || member.NodeIDSet || member.ReplicationFactorSet {
		t.Errorf("%+v", member)
	}
}

func TestReplicationThrottles(t *testing.T) {
	r := NewResolver(mustBroker(t, nil), map[string]string{"leader.replication.throttled.rate": "7"}, nil)
	if leader, follower := r.ReplicationRates(); leader != 7 || follower != 0 {
		t.Errorf("rates %d and %d", leader, follower)
	}
	c := r.Topic(map[string]string{
		"leader.replication.throttled.replicas":   "0:1, 4294967297:0",
		"follower.replication.throttled.replicas": "*",
	})
	if !c.LeaderThrottled.Has(0, 1) || c.LeaderThrottled.Has(1, 0) || !c.FollowerThrottled.Has(5, 5) ||
		r.Topic(nil).LeaderThrottled.Has(0, 1) {
		t.Errorf("%+v, %+v", c.LeaderThrottled, c.FollowerThrottled)
	}
}
