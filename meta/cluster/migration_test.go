package cluster

import (
	"bytes"
	"testing"

	"millrace/meta/config"
)

// beforeUnpack returns a cluster that can be raised to LevelUnpack, with a topic that names compression.type=producer.
func beforeUnpack(t *testing.T) *members {
	m := newMembers(t, "")
	c := m.registration(1)
	c.LevelMax = LevelUnpack
	m.register(c, OK)
	m.do(RaiseLevel{LevelUnpack - 1}, OK)
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: 1, ReplicationFactor: 1, Configs: producerConfig()})
	return m
}

func producerConfig() map[string]string { return map[string]string{config.CompressionType: "producer"} }

// wantCompression checks that topic, and one without configs, on a broker without settings.
func wantCompression(t *testing.T, image *Image, want config.Compression) {
	t.Helper()
	settings := image.Settings(&config.Broker{}, 1)
	named, plain := settings.Topic(image.TopicByID(testShard.Topic).Configs).Compression, settings.Topic(nil).Compression
	if named != want || plain != want {
		t.Errorf("at level %d, the topics have the compressions %d and %d, want %d", image.Level, named, plain, want)
	}
}

func TestEveryRaiseMigratesCompression(t *testing.T) {
	for _, raise := range []Command{RaiseLevel{LevelUnpack}, ForceLevel{LevelUnpack}} {
		m := beforeUnpack(t)
		m.do(AlterConfigs{[]ResourceConfigs{{Kind: BrokerResource, Broker: 1, Configs: producerConfig()}}}, OK)
		before := m.Image()
		m.do(raise, OK)
		wantCompression(t, m.Image(), config.CompressionUncompressed)

		// A change that was computed before the raise would undo the migration.
		stale := ResourceConfigs{Kind: TopicResource, Name: "t", Version: before.TopicByID(testShard.Topic).ConfigVersion}
		m.do(AlterConfigs{[]ResourceConfigs{stale}}, ErrConflict)
		m.do(before.recordKeepDefault(config.KeepAlways), ErrConflict)

		var snapshot bytes.Buffer
		if _, err := m.machine.View().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
		loaded, err := parseImage(snapshot.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		wantCompression(t, loaded, config.CompressionUncompressed)
	}
}

func TestRaiseToFloorStoresTheDefaultOfTheFilesOnce(t *testing.T) {
	m := beforeUnpack(t)
	for _, keep := range []config.Keep{config.KeepAuto, config.KeepNever} {
		if err := m.RaiseToFloor(t.Context(), keep); err != nil {
			t.Fatal(err)
		}
		wantCompression(t, m.Image(), config.CompressionProducer)
	}
}

func TestNewInstallationIsNotMigrated(t *testing.T) {
	m := newMembers(t)
	if _, err := m.RaiseLevel(t.Context(), RaiseLevel{LevelUnpack}); err != nil {
		t.Fatal(err)
	}
	if got := m.Image().Settings(&config.Broker{}, 1).Topic(nil).Compression; got != config.CompressionProducer {
		t.Errorf("the default is %d", got)
	}
}
