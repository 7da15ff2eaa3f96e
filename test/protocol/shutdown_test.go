package protocol

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestStopAnswersWaitingRequests(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "300000"})
	topic, wideTopic := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	poll := bt.FetchRequest(9, 600_000, topic, bt.FetchFrom{})
	widePoll := bt.FetchRequest(9, 600_000, wideTopic, make([]bt.FetchFrom, 5000)...)
	poll.MinBytes, widePoll.MinBytes = 1<<20, 1<<20
	join := &kmsg.JoinGroupRequest{Group: "g", InstanceID: kmsg.StringPtr("i"), SessionTimeoutMillis: 300_000,
		RebalanceTimeoutMillis: 300_000, ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}}}
	produce := bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf("v").Encode()})

	var checks []func()
	before, sent := b.Metric(t, "millrace_net_frames_total"), 0.0
	for _, pipeline := range [][]kmsg.Request{
		{poll}, {widePoll}, {join}, {poll, bt.MetadataRequest(), poll, produce}, {join, poll}, {poll, join},
	} {
		c := bt.Dial(t, b.Addr)
		join.Group += "g"
		for _, req := range pipeline {
			correlation := c.Send(req, 9)
			sent++
			checks = append(checks, func() {
				switch r := c.Receive(req, correlation).(type) {
				case *kmsg.FetchResponse:
					bt.Want(t, "Fetch", r.Topics[0].Partitions[0].ErrorCode, 0)
				case *kmsg.ProduceResponse:
					bt.Want(t, "Produce", r.Topics[0].Partitions[0].ErrorCode, 0)
				case *kmsg.JoinGroupResponse:
					bt.Want(t, "JoinGroup: NOT_COORDINATOR", r.ErrorCode, 16)
				}
			})
		}
	}
	bt.Eventually(t, "all requests read", func() bool { return b.Metric(t, "millrace_net_frames_total") >= before+sent })
	b.Stop(t)
	for _, check := range checks {
		check()
	}
}
