package topics

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/node"
	"millrace/node/partition"
)

// The Kafka topics that the server creates when the first client connects.
const (
	DefaultTopic  = config.MQTTDefaultTopic
	SessionsTopic = acl.MQTTSessionsTopic
	RetainedTopic = acl.MQTTRetainedTopic
)

// ClaimSlack is how much later than the other nodes a node may learn that a topic has claimed MQTT names.
const ClaimSlack = 5 * time.Second

// Observer is notified of the changes that a Catalog detects.
type Observer interface {
	// BeforeTopicsChange is called when topics, partitions or their configs have changed, before the feeds are updated.
	BeforeTopicsChange(old *cluster.Image)
	// AfterTopicsChange is called once the feeds are up to date. old is the previous cluster state, or nil at first.
	AfterTopicsChange(old *cluster.Image)
	// AfterImageChange is called last, after any change of the cluster state or the settings.
	AfterImageChange(old *cluster.Image)
	// RetentionAdvancing is called when a tailed partition has grown by a large part of its retention.bytes.
	RetentionAdvancing()
}

// Catalog is one loop's view of the Kafka topics. Other packages only read its fields, unless a comment says otherwise.
type Catalog struct {
	// Observer and Readers must be set before the first Sync.
	Observer Observer
	Readers  Readers

	Image  *cluster.Image
	Limits config.MQTT // The server's settings, with the packet size limit that the topics' configs call for.
	// Open has the open partitions, sorted. A topic is open if its keys are MQTT topic names: the default topic, and every
	// topic that claims names. Readers share the slice.
	Open []*Feed

	// Each of these is nil while its topic is missing.
	Default            *cluster.Topic
	Sessions, Retained *Feed

	// StagedBytes is the size of the records that wait to be appended. Whoever holds records back adds them here.
	StagedBytes int
	// StagedBytesHigh is the value of StagedBytes beyond which each publisher waits for its acknowledgements.
	StagedBytesHigh int

	loop            *eventloop.Loop
	partitions      *partition.Client
	settings        *config.Resolver
	feeds           map[model.ShardID]*Feed
	claims          filter.Tree[*cluster.Topic]
	pages           pageCache
	summaryBytes    int
	summaryBytesMax int
	fencings        int   // The number of calls to DropFenced.
	producerID      int64 // -1 on a single broker, where the outcome of an append is always known
	preparing       bool  // A goroutine is creating the topics or fetching a producer ID.

	// Scratch space.
	claimed  []*cluster.Topic
	mapper   mapping.Mapper
	tailPage Page
	record   model.Record
	message  mapping.Message
	keys     []uint32
}

// NewCatalog returns the catalog of a loop. It is empty until the first Sync.
func NewCatalog(loop *eventloop.Loop, partitions *partition.Service) *Catalog {
	c := &Catalog{loop: loop, Limits: loop.Config, feeds: map[model.ShardID]*Feed{}, producerID: -1}
	c.StagedBytesHigh = max(loop.Fit(StagedBytesMax/4, 32*loop.Loops), WaitingBytesMax)
	c.summaryBytesMax = loop.Fit(summaryBytesMax, 32*loop.Loops)
	c.pages.bytesMax = loop.Fit(pageCacheBytesMax, 16*loop.Loops)
	c.partitions = partitions.NewClient(loop, loop.Net, c.onAdvance)
	return c
}

func isInternal(t *cluster.Topic) bool { return node.IsOwnTopic(t.Name) }

// IsOpen reports whether a topic's keys are MQTT topic names.
func IsOpen(t *cluster.Topic) bool {
	return t.Name == DefaultTopic || t.Configs[config.MQTTTopics] != "" && !isInternal(t)
}

// Sync brings the catalog up to date with the node's cluster state and settings.
func (c *Catalog) Sync() {
	old, image, settings := c.Image, c.loop.Node.Image(), c.loop.Node.Settings()
	if old == image && c.settings == settings {
		return
	}
	changed := c.settings != settings || topicsDiffer(old, image)
	c.Image, c.settings = image, settings
	if changed {
		c.Observer.BeforeTopicsChange(old)
		c.listTopics()
		c.Observer.AfterTopicsChange(old)
	}
	c.Observer.AfterImageChange(old)
}

func topicsDiffer(old, image *cluster.Image) bool {
	if old.TopicCount() != image.TopicCount() || old.PartitionCount() != image.PartitionCount() {
		return true
	}
	for t := range image.Topics {
		if was := old.TopicByID(t.ID); was == nil || was.ConfigVersion != t.ConfigVersion || was.Mirroring() != t.Mirroring() {
			return true
		}
	}
	return false
}

// OpenDiffers reports whether the open topics, their partitions or their configs have changed since an older cluster state.
func (c *Catalog) OpenDiffers(old *cluster.Image) bool {
	lacks := func(image, of *cluster.Image) bool {
		for t := range of.Topics {
			other := image.TopicByID(t.ID)
			if IsOpen(t) && (other == nil || other.ConfigVersion != t.ConfigVersion || len(other.Partitions) != len(t.Partitions)) {
				return true
			}
		}
		return false
	}
	return old == nil || lacks(old, c.Image) || lacks(c.Image, old)
}

func (c *Catalog) listTopics() {
	for id, f := range c.feeds {
		f.describe()
		if f.Topic == nil {
			f.forgetSummaries()
			delete(c.feeds, id)
		}
	}
	c.claims, c.Open = filter.Tree[*cluster.Topic]{}, nil
	largest := c.settings.Topic(nil).MessageBytesMax
	for t := range c.Image.Topics {
		text, _ := config.Override(t.Configs, "max.message.bytes")
		if own, err := strconv.Atoi(text); err == nil {
			largest = max(largest, own)
		}
		if IsOpen(t) {
			c.Open = c.AppendFeeds(c.Open, t)
			for claim := range config.MQTTClaims(t.Configs) {
				c.claims.Add(claim, t)
			}
		}
	}
	c.Limits.PacketBytesMax = c.loop.Node.Config.MQTTPacketLimit(largest)
	slices.SortFunc(c.Open, CompareFeeds)
	c.Default = c.Image.TopicByName([]byte(DefaultTopic))
	c.Sessions, c.Retained = c.compactedFeed(SessionsTopic), c.compactedFeed(RetainedTopic)
}

// compactedFeed returns partition 0 of a topic, or nil if the topic is missing or not compacted.
func (c *Catalog) compactedFeed(name string) *Feed {
	if t := c.Image.TopicByName([]byte(name)); t != nil && c.settings.Topic(t.Configs).CleanupCompact {
		return c.Feed(model.ShardID{Topic: t.ID})
	}
	return nil
}

// Feed returns the feed of a partition. If the partition does not exist, the feed's Topic is nil.
func (c *Catalog) Feed(id model.ShardID) *Feed {
	f := c.feeds[id]
	if f == nil {
		f = &Feed{catalog: c, ID: id, Epoch: -1}
		f.Appender = NewAppender(f, -1)
		f.Appender.idempotent = true
		f.describe()
		if f.Topic != nil {
			c.feeds[id] = f
		}
	}
	return f
}

// Known returns the feed of a partition if the partition exists and has been used on this loop, and nil otherwise.
func (c *Catalog) Known(id model.ShardID) *Feed { return c.feeds[id] }

// AppendFeeds appends the feeds of all partitions of a topic.
func (c *Catalog) AppendFeeds(dst []*Feed, t *cluster.Topic) []*Feed {
	for i := range t.Partitions {
		dst = append(dst, c.Feed(model.ShardID{Topic: t.ID, Partition: int32(i)}))
	}
	return dst
}

// Tagged returns the feed with the given stored.PartitionTag, or nil if there is none.
func (c *Catalog) Tagged(tag int64) *Feed {
	for t := range c.Image.Topics {
		if p := tag - stored.PartitionTag(model.ShardID{Topic: t.ID}); p >= 0 && p < int64(len(t.Partitions)) {
			return c.Feed(model.ShardID{Topic: t.ID, Partition: int32(p)})
		}
	}
	return nil
}

// FeedsOf returns the sorted feeds in which some of the subscriptions can match. A Kafka producer may write any key to any
// partition, so an ordinary filter needs all open feeds. A shared subscription needs none, because its group does the
// reading. The caller must not modify the result.
func FeedsOf[S interface{ TopicFilter() string }](c *Catalog, subscriptions []S) (feeds []*Feed) {
	var seen []string
	open := false
	for _, s := range subscriptions {
		name, viaKafka := mapping.KafkaTopic(s.TopicFilter())
		if !viaKafka {
			open = open || !strings.HasPrefix(s.TopicFilter(), packet.SharePrefix)
		} else if t := c.Image.TopicByName([]byte(name)); t != nil && !slices.Contains(seen, name) {
			feeds, seen = c.AppendFeeds(feeds, t), append(seen, name)
		}
	}
	if open && len(feeds) == 0 {
		return c.Open
	}
	if open {
		feeds = append(feeds, c.Open...)
	}
	slices.SortFunc(feeds, CompareFeeds)
	return slices.Compact(feeds)
}

// Alive reports whether the loop at an address may still be serving its connections. It is false once the cluster state
// shows that the node has been fenced or restarted.
func (c *Catalog) Alive(a session.Address) bool {
	b := c.Image.Broker(a.Node)
	return b != nil && (b.Epoch < a.Epoch || b.Epoch == a.Epoch && !b.Fenced)
}

// Sweep does the periodic work of all feeds.
func (c *Catalog) Sweep() {
	for _, f := range c.feeds {
		f.Tail()
		f.Appender.Trim()
	}
}
