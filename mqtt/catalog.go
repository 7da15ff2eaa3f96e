package mqtt

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/node"
)

// The Kafka topics that the server creates when the first client connects.
const (
	DefaultTopic  = "mqtt"
	SessionsTopic = acl.MQTTSessionsTopic
	RetainedTopic = acl.MQTTRetainedTopic
)

const (
	kafkaPrefix = "$kafka/"
	// claimSlack allows for a node that learns of a claim later than the others.
	claimSlack = 5 * time.Second
)

// catalog is a loop's view of the Kafka topics.
type catalog struct {
	image    *cluster.Image
	settings *config.Resolver
	limits   config.MQTT // the server's, with the packet size that the topics call for
	claims   filter.Tree[*cluster.Topic]
	claimed  []*cluster.Topic // scratch
	open     []*feed          // the partitions whose keys are topic names, sorted; readers share it

	// Nil while the topic is missing.
	fallback           *cluster.Topic
	sessions, retained *feed

	producerID int64 // -1 on a single broker, where the outcome of an append is always known
	preparing  bool
}

func isInternal(t *cluster.Topic) bool { return node.IsOwnTopic(t.Name) }

func isOpen(t *cluster.Topic) bool {
	return t.Name == DefaultTopic || t.Configs[config.MQTTTopics] != "" && !isInternal(t)
}

// sync follows the cluster state.
func (l *loop) sync() {
	old, image, settings := l.image, l.node.Image(), l.node.Settings()
	if old == image && l.settings == settings {
		return
	}
	changed := l.settings != settings || old.TopicCount() != image.TopicCount() || old.PartitionCount() != image.PartitionCount()
	l.image, l.settings = image, settings
	for t := range image.Topics {
		if changed {
			break
		}
		was := old.TopicByID(t.ID)
		changed = was == nil || was.ConfigVersion != t.ConfigVersion
	}
	if changed {
		l.followTopics(old)
	}
	if l.node.Clustered() {
		l.fence(old)
	}
	l.placeCoordinator()
	l.wakeCoordinator()
}

// followTopics moves the readers on to the topics of a new cluster state.
func (l *loop) followTopics(old *cluster.Image) {
	routings := map[*reader]int64{} // of those that are behind
	for r := range l.allReaders {
		if r.behind > 0 {
			routings[r] = r.routing()
		}
	}
	l.listTopics()
	since := l.server.clock.Millis(l.ticked)
	if l.node.Clustered() {
		since -= claimSlack.Milliseconds()
	}
	if co := l.coordinator; co != nil && co.loaded {
		co.noteClaims(old)
	}
	for r := range l.allReaders {
		r.attach(func(f *feed) position {
			if _, existed := old.Partition(f.id); existed != nil {
				return f.at(-since)
			}
			return f.at(0)
		})
		if was, behind := routings[r]; behind && was != r.routing() {
			r.merge()
		}
	}
}

func (l *loop) listTopics() {
	for id, f := range l.feeds {
		f.describe()
		if f.topic == nil {
			f.forgetSummaries()
			delete(l.feeds, id)
		}
	}
	l.claims, l.open = filter.Tree[*cluster.Topic]{}, nil
	largest := l.settings.Topic(nil).MessageBytesMax
	for t := range l.image.Topics {
		if own, err := strconv.Atoi(t.Configs["max.message.bytes"]); err == nil {
			largest = max(largest, own)
		}
		if isOpen(t) {
			l.open = l.appendFeeds(l.open, t)
			for claim := range config.MQTTClaims(t.Configs) {
				l.claims.Add(claim, t)
			}
		}
	}
	l.limits.PacketBytesMax = l.node.Config.MQTTPacketLimit(largest)
	l.server.net.RaiseFrameBytesMax(l.limits.PacketBytesMax)
	slices.SortFunc(l.open, compareFeeds)
	table := func(name string) *feed {
		if t := l.image.TopicByName([]byte(name)); t != nil && l.settings.Topic(t.Configs).CleanupCompact {
			return l.feed(model.ShardID{Topic: t.ID})
		}
		return nil
	}
	before := l.sessions
	l.fallback, l.sessions, l.retained = l.image.TopicByName([]byte(DefaultTopic)), table(SessionsTopic), table(RetainedTopic)
	if before != nil && before != l.sessions {
		l.verifySessions()
	}
}

func (l *loop) appendFeeds(dst []*feed, t *cluster.Topic) []*feed {
	for i := range t.Partitions {
		dst = append(dst, l.feed(model.ShardID{Topic: t.ID, Partition: int32(i)}))
	}
	return dst
}

// ready reports whether the server's topics exist. If not, it has them created.
func (l *loop) ready() bool {
	l.sync()
	needsID := l.node.Clustered() && l.producerID < l.image.ProducerIDFloor() // none yet, or one that a mirror's source may have used
	if l.fallback != nil && l.sessions != nil && l.retained != nil && !needsID {
		return true
	}
	if s, id := l.server, l.producerID; !l.preparing && s.enabled() {
		l.preparing = true
		s.running.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
			defer cancel()
			err, pause := s.createTopics(ctx), time.Duration(0)
			if err == nil && needsID {
				var next int64
				next, err = s.node.ProducerIDs.Next(ctx)
				if err == nil {
					id = next
				}
			}
			if err != nil && s.ctx.Err() == nil {
				s.warn("MQTT clients are waiting for the server's topics", "err", err)
				pause = retryPauseMax
			}
			l.after(pause, func() { l.preparing, l.producerID = false, id })
		})
	}
	return false
}

// createTopics blocks.
func (s *Server) createTopics(ctx context.Context) error {
	create, alter := cluster.CreateTopics{Time: time.Now()}, cluster.AlterConfigs{}
	for _, name := range []string{DefaultTopic, SessionsTopic, RetainedTopic} {
		want := s.node.NewTopic(name)
		if name != DefaultTopic {
			want.Partitions, want.Configs = 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "67108864"}
		} else if n := s.config.PacketBytesMax; n > max(config.MQTTPacketBytesDefault, s.node.Settings().Topic(nil).MessageBytesMax) {
			want.Configs = map[string]string{"max.message.bytes": strconv.Itoa(n)}
		}
		if t := s.node.Image().TopicByName([]byte(name)); t == nil {
			create.Topics = append(create.Topics, want)
		} else if name != DefaultTopic && !s.node.Settings().Topic(t.Configs).CleanupCompact {
			// A Kafka client that looked for the topic had it auto-created.
			maps.Copy(want.Configs, t.Configs)
			want.Configs["cleanup.policy"] = "compact"
			alter.Resources = append(alter.Resources, cluster.ResourceConfigs{Kind: cluster.TopicResource, Name: name, Version: t.ConfigVersion, Configs: want.Configs})
			s.options.Logger.Warn("setting cleanup.policy=compact, which MQTT needs", "topic", name)
		}
	}
	if len(alter.Resources) > 0 {
		if _, err := s.node.Controller.AlterConfigs(ctx, alter); err != nil {
			return err
		}
	}
	if len(create.Topics) == 0 {
		return nil
	}
	results, err := s.node.CreateTopics(ctx, create, false)
	for i, r := range results {
		if r.Failed() && r.Code != cluster.ErrTopicExists {
			return fmt.Errorf("create topic %s: %w", create.Topics[i].Name, r.Err())
		}
	}
	return err
}

// place turns a message into a record, valid until the next call, and chooses its partition. spread does that for a
// record without a key. The loop must be ready.
func (l *loop) place(p *packet.Publish, spread uint64, r *model.Record) (*feed, packet.Reason) {
	*r = model.Record{}
	r.Key, r.Value, r.TimestampDelta = p.Name, p.Payload, l.timestamp()
	topic := l.fallback
	if rest, ok := bytes.CutPrefix(p.Name, []byte(kafkaPrefix)); ok {
		rest, r.Key, _ = bytes.Cut(rest, []byte("/"))
		topic = l.image.TopicByName(rest)
		if topic == nil {
			return nil, packet.InvalidName
		} else if isInternal(topic) {
			return nil, packet.NotAuthorized
		}
	} else if isReserved(p.Name) {
		return nil, packet.NotAuthorized
	} else if l.claimed = l.claims.AppendMatches(l.claimed[:0], p.Name); len(l.claimed) > 0 {
		topic = l.claimed[0]
	}
	l.mapper.setHeaders(r, p)
	if len(topic.Partitions) > 1 && r.Key != nil {
		spread = uint64(murmur2(r.Key) & 0x7FFFFFFF)
	}
	f := l.feed(model.ShardID{Topic: topic.ID, Partition: int32(spread % uint64(len(topic.Partitions)))})
	switch {
	case topic.Mirroring():
		return nil, packet.NotAuthorized
	case recordSize(r) > f.config.MessageBytesMax && p.SentSize() > f.config.MessageBytesMax: // a client can know only the latter
		return nil, packet.QuotaExceeded
	case f.config.CleanupCompact && r.Key == nil:
		return nil, packet.InvalidName
	case f.config.CleanupCompact && p.Retain && len(p.Payload) == 0:
		r.Value = nil
	}
	return f, packet.Success
}

// bridgeStates is where mosquitto's bridges report whether they are connected, by a retained message and a will.
const bridgeStates = "$SYS/broker/connection/+/state"

// isReserved reports whether a name belongs to the server.
func isReserved(name []byte) bool {
	if name[0] != '$' || filter.Match(bridgeStates, name) {
		return false
	}
	first, _, _ := bytes.Cut(name, []byte("/"))
	return string(first) == "$SYS" || string(first) == "$share" || string(first) == "$kafka"
}

// murmur2 is the hash by which Kafka's Java producer partitions keys.
func murmur2(key []byte) uint32 {
	const m = 0x5BD1E995
	h := 0x9747B28C ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		k := binary.LittleEndian.Uint32(key) * m
		h = h*m ^ (k^k>>24)*m
	}
	for i, b := range key {
		h ^= uint32(b) << (8 * i)
	}
	if len(key) > 0 {
		h *= m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
