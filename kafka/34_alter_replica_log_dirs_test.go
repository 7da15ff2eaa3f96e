package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
)

func TestI19MovesOfOneTopicToSeveralDirectories(t *testing.T) {
	h := newHandlerTest(t)
	h.create("a", 2)
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	for partition, dir := range []string{"/nowhere", h.s.node.Dirs.Stores()[0].Dir()} {
		topic := kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: "a", Partitions: []int32{int32(partition)}}
		req.Dirs = append(req.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{topic}})
	}
	topics := ask[*kmsg.AlterReplicaLogDirsResponse](h, 2, req).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 2 {
		t.Fatalf("answer %+v, want one topic with both partitions", topics)
	}
	equal(h, "unknown directory", topics[0].Partitions[0].ErrorCode, errcode.LogDirNotFound)
	equal(h, "its own directory", topics[0].Partitions[1].ErrorCode, errcode.None)
}
