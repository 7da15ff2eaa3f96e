package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/broker/brokertest"
)

func TestStopAnswersWaitingRequests(t *testing.T) {
	b := brokertest.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "300000"})
	topic, wideTopic := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	poll := brokertest.FetchRequest(9, 600_000, topic, brokertest.FetchFrom{})
	widePoll := brokertest.FetchRequest(9, 600_000, wideTopic, make([]brokertest.FetchFrom, 5000)...)
	poll.MinBytes, widePoll.MinBytes = 1<<20, 1<<20
	join := &kmsg.JoinGroupRequest{Group: "g", InstanceID: kmsg.StringPtr("i"), SessionTimeoutMillis: 300_000,
		RebalanceTimeoutMillis: 300_000, ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}}}
	produce := brokertest.ProduceRequest(9, -1, topic, brokertest.Part{Records: batchOf("v").Encode()})

	var checks []func()
	before, sent := metricOf(t, b, "millrace_net_frames_total"), 0.0
	for _, pipeline := range [][]kmsg.Request{
		{poll}, {widePoll}, {join}, {poll, brokertest.MetadataRequest(), poll, produce}, {join, poll}, {poll, join},
	} {
		c := brokertest.Dial(t, b.Addr)
		join.Group += "g"
		for _, req := range pipeline {
			correlation := c.Send(req, 9)
			sent++
			checks = append(checks, func() {
				switch r := c.Receive(req, correlation).(type) {
				case *kmsg.FetchResponse:
					want(t, "Fetch", r.Topics[0].Partitions[0].ErrorCode, 0)
				case *kmsg.ProduceResponse:
					want(t, "Produce", r.Topics[0].Partitions[0].ErrorCode, 0)
				case *kmsg.JoinGroupResponse:
					want(t, "JoinGroup: NOT_COORDINATOR", r.ErrorCode, 16)
				}
			})
		}
	}
	brokertest.Eventually(t, "all requests read", func() bool { return metricOf(t, b, "millrace_net_frames_total") >= before+sent })
	b.Stop(t)
	for _, check := range checks {
		check()
	}
}
