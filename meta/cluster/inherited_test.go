package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/config"
)

// promotedWith returns a state whose topic "a" was mirrored with configs, and promoted.
func promotedWith(t *testing.T, level Level, configs map[string]string) mirrorState {
	s := newMirrorState(t, level)
	s.want("", startMirrorCommand())
	topic := NewTopic{Name: "a", ID: model.TopicID{1}, Partitions: 1, ReplicationFactor: 1, Configs: configs}
	s.want("", SyncMirrorTopics{"source", time.UnixMilli(2000), []SourceTopic{{topic, model.TopicID{2}, 100_007}}})
	s.want("", s.change(MirrorSealed, "a"))
	s.want("", s.change(MirrorPromoted, "a"))
	return s
}

// alter sets "NAME=VALUE" and deletes "NAME" on topic "a". want is part of the error, or the configs without "millrace.".
func (s mirrorState) alter(want string, changes ...string) {
	s.t.Helper()
	var ops []config.Op
	for _, change := range changes {
		op := config.Op{Kind: config.Delete, Name: change}
		if name, value, set := strings.Cut(change, "="); set {
			op = config.Op{Kind: config.Set, Name: name, Value: value}
		}
		ops = append(ops, op)
	}
	static, err := config.ParseBroker(nil)
	if err != nil {
		s.t.Fatal(err)
	}
	next, err := s.topic("a").Reconfigure(config.NewResolver(static, nil, nil),
		func(current map[string]string) (map[string]string, error) {
			return config.Alter(config.ScopeTopic, current, ops)
		})
	got := fmt.Sprint(err)
	if err == nil {
		s.want("", AlterConfigs{[]ResourceConfigs{{Kind: TopicResource, Name: "a", Version: s.topic("a").ConfigVersion, Configs: next}}})
		got = strings.ReplaceAll(fmt.Sprint(s.topic("a").Configs), "millrace.", "")
	}
	if !strings.Contains(got, want) {
		s.t.Errorf("%v: got %s, want %s", changes, got, want)
	}
}

func TestX43PinnedDefaultsBecomeInheritedOnce(t *testing.T) {
	s := promotedWith(t, LevelInherited-1, map[string]string{"retention.ms": "-1", "retention.bytes": "5"})
	s.want("", RaiseLevel{LevelInherited})
	s.alter("map[inherited.retention.ms:-1 retention.ms:7]", "retention.ms=7", "retention.bytes")
	s.alter("map[inherited.retention.ms:-1]", "retention.ms")
	s.alter("map[retention.ms:-1]", config.Inherited("retention.ms"), "retention.ms=-1")
	s.alter("map[]", "retention.ms")
}

func TestOwnConfigOfAnHeirIsNotPinned(t *testing.T) {
	s := promotedWith(t, LevelInherited, map[string]string{"retention.ms": "-1", config.Inherited("cleanup.policy"): "delete"})
	s.alter("map[inherited.cleanup.policy:delete]", "retention.ms")
}

func TestX41RaisedLimitEndsWhenTheLimitIsLowered(t *testing.T) {
	s := promotedWith(t, LevelInherited, map[string]string{"retention.bytes": "5", config.RetentionBytesMin: "9"})
	s.alter("map[inherited.retention.bytes.min:9 retention.bytes:5]", "retention.bytes=5")
	s.alter("map[inherited.retention.bytes.min:9 retention.bytes:7]", "retention.bytes=7")
	s.alter("map[retention.bytes:6]", "retention.bytes=6")
}
