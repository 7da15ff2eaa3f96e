package limits

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// TestConnectionRate uses a real client to limit the rate of new connections while the broker runs.
func TestConnectionRate(t *testing.T) {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "its window is another")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	const general, own = "max.connection.creation.rate", "listener.name.plaintext.max.connection.creation.rate"
	alter := func(wantError bool, changes ...kadm.AlterConfig) {
		t.Helper()
		responses, err := admin.AlterBrokerConfigs(t.Context(), changes, 1)
		if err == nil {
			err = responses[0].Err
		}
		if err != nil != wantError {
			t.Fatalf("%+v: %v", changes, err)
		}
	}
	value := func(s string) *string { return &s }
	alter(true, kadm.AlterConfig{Name: general, Value: value("0")})
	alter(true, kadm.AlterConfig{Name: "listener.name.none." + general, Value: value("5")})
	alter(true, kadm.AlterConfig{Name: "listener.name.plaintext.num.partitions", Value: value("5")})
	alter(false, kadm.AlterConfig{Name: general, Value: value("1000")}, kadm.AlterConfig{Name: own, Value: value("10")})
	described, err := admin.DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	shown := map[string]string{}
	for _, config := range described[0].Configs {
		shown[config.Key] = config.MaybeValue()
	}
	bt.Want(t, general, shown[general], "1000")
	bt.Want(t, own, shown[own], "10")
	bt.Want(t, "limit in the metrics", b.Metric(t, "millrace_net_connection_rate_limit"), 1000)

	connect := func(connections int) {
		t.Helper()
		began := time.Now()
		all := make([]*bt.Conn, connections)
		for i := range all {
			all[i] = bt.Dial(t, b.Addr)
		}
		for _, c := range all {
			c.Alive()
			c.NetConn.(*net.TCPConn).SetLinger(0)
			c.NetConn.Close()
		}
		t.Logf("%d connections in %v", connections, time.Since(began))
	}
	holds := func() float64 { return b.Metric(t, "millrace_net_accept_holds_total") }
	began := time.Now()
	connect(18)
	if took := time.Since(began); took < 790*time.Millisecond || holds() < 1 {
		t.Errorf("18 connections in %v at 10 a second, held %v times", took, holds())
	}
	alter(false, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: general}, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: own})
	connect(1)
	before := holds()
	connect(50)
	bt.Want(t, "holds without a limit", holds(), before)
}
