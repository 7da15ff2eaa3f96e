package storage

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestI20Cordon checks that a cordoned directory gets no new or moved partitions, and still serves its own. The set of cordoned
// directories can change while the broker runs, and is persisted.
func TestI20Cordon(t *testing.T) {
	b, second := twoDirs(t, "")
	c := bt.Dial(t, b.Addr)
	cordon := func(value string, wantCode int16) {
		t.Helper()
		code, message := c.SetBrokerConfigs(false, map[string]string{"cordoned.log.dirs": value})
		bt.Want(t, "code of cordoned.log.dirs="+value+": "+message, code, wantCode)
	}
	cordoned := func() (list string) {
		t.Helper()
		for _, d := range c.Request(kmsg.NewPtrDescribeLogDirsRequest(), 5).(*kmsg.DescribeLogDirsResponse).Dirs {
			if d.IsCordoned {
				list += filepath.Base(d.Dir) + " "
			}
		}
		return list
	}
	before := b.NewTopic(t, 2, nil)
	cordon("/nowhere", bt.ErrInvalidConfig)
	cordon("*,"+second, bt.ErrInvalidConfig)
	cordon(second, bt.ErrNone)
	bt.Want(t, "cordoned", cordoned(), "second ")
	bt.Want(t, "metric", b.Metric(t, fmt.Sprintf("millrace_disk_cordoned{directory=%q}", second)), 1)
	topic := b.NewTopic(t, 6, nil)
	for partition, dir := range dirsOf(c, topic) {
		bt.Want(t, fmt.Sprint("directory of partition ", partition), dir, b.DataDir)
	}
	for p := range int32(2) {
		c.MustProduce(before, p, bt.BatchOf("a"))
	}
	move := func(wantCode int16) {
		t.Helper()
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir:    second,
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic.Name, Partitions: []int32{0}}},
		}}
		got := c.Request(req, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode
		bt.Want(t, "code of a move", got, wantCode)
	}
	move(kerr.InvalidReplicaAssignment.Code)

	cordon("*", bt.ErrNone)
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	bt.Want(t, "cordoned after a kill", cordoned(), "data second ")
	name := bt.FreshName("none")
	create := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, 1, nil)), 7).(*kmsg.CreateTopicsResponse).Topics[0]
	bt.Want(t, "code of a new topic", create.ErrorCode, kerr.InvalidReplicationFactor.Code)
	more := kmsg.NewPtrCreatePartitionsRequest()
	more.TimeoutMillis = 10_000
	more.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: topic.Name, Count: 7}}
	bt.Want(t, "code of more partitions", c.Request(more, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode,
		kerr.InvalidReplicationFactor.Code)
	more.Topics[0].Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}
	bt.Want(t, "code of assigned partitions", c.Request(more, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode,
		kerr.InvalidReplicaAssignment.Code)
	auto := bt.MetadataRequest(name)
	auto.AllowAutoTopicCreation = true
	bt.Want(t, "code of a topic made by Metadata",
		c.Request(auto, 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode, kerr.InvalidReplicationFactor.Code)
	c.MustProduce(topic, 0, bt.BatchOf("a"))

	cordon("", bt.ErrNone) // deletes
	bt.Want(t, "cordoned", cordoned(), "")
	move(bt.ErrNone)
	b.NewTopic(t, 1, nil)
}

// dirsOf returns the directory of each partition.
func dirsOf(c *bt.Conn, topic bt.Topic) map[int32]string {
	of, _ := logDirs(c, topic)
	return of
}
