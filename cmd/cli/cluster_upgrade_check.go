package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// The rules of this file are the points of the changelog's "Before you upgrade". They use nothing but an installation.

const (
	metaFsync           = "millrace.meta.fsync"
	timestampDifference = "message.timestamp.difference.max.ms"
	timestampAfter      = "message.timestamp.after.max.ms"
)

// installation is what Kafka's requests tell of a cluster or a single broker before its upgrade.
type installation struct {
	level    int16
	alone    bool
	topics   int             // The number that this user can see, without the internal ones.
	nodes    []installedNode // Those that answer, by id.
	mirrored []string        // The topics of a mirror that are not promoted.
	gaps     []string        // What could not be read, and why.
}

type installedNode struct {
	id       int32
	levelMax int16
	settings describedConfigs
	topics   map[string]describedConfigs // With this node's defaults.
}

// upgradeCheck says which changes of this release need attention in an installation.
type upgradeCheck struct {
	Points []upgradePoint `json:"points"`
	// Topics is the number that this user can see. A broker does not tell whether there are more.
	Topics int `json:"topics"`
	// Complete is false if a node did not answer or a request was refused, so that further points may apply.
	Complete bool `json:"complete"`
	// NotExamined has those failures, and then what no request can tell.
	NotExamined []string `json:"not_examined"`
}

type upgradePoint struct {
	Name   string   `json:"name"`
	Text   string   `json:"text"`
	Nodes  []int32  `json:"nodes,omitempty"` // Those whose release or own settings meet the point.
	Topics []string `json:"topics,omitempty"`
}

// configRule is a point that depends on configs. Its tests get a resolver that reads them as 0.10.0 does, and either may be nil.
type configRule struct {
	name, text string
	ofNode     func(defaults *config.Resolver, d describedConfigs) bool
	ofTopic    func(old *config.Resolver, name string, d describedConfigs) bool
}

// settingRule returns a rule that one test decides, for a topic's configs and for a node's defaults.
func settingRule(name, text string, applies func(r *config.Resolver, overrides map[string]string) bool) configRule {
	return configRule{name: name, text: text,
		ofNode:  func(defaults *config.Resolver, _ describedConfigs) bool { return applies(defaults, nil) },
		ofTopic: func(old *config.Resolver, _ string, d describedConfigs) bool { return applies(old, d.effective) },
	}
}

func configRules() []configRule {
	codecsOf := func(name string, d describedConfigs) *codecReport {
		return judgeCodecs(nil, map[string]describedConfigs{name: d})
	}

	return []configRule{
		settingRule("retention_bytes", "From the restart, retention.bytes applies at the retention checks, and to records of final size. "+
			"Partitions grow beyond it meanwhile, and can fill a small disk whose node lacks the CPU to compress, or still runs 0.10.0. "+
			"For such a disk, lower log.retention.check.interval.ms.",
			func(r *config.Resolver, overrides map[string]string) bool {
				t := r.Topic(overrides)
				return t.CleanupDelete && t.RetentionBytes >= 0
			}),
		settingRule("flush", "In 0.10.0, a flush config turns off the fsync of acks=all where only one replica is in sync. "+
			"From the restart it does not, which slows those producers. "+
			"To stay without that fsync, give the nodes MILLRACE_ACKS_FSYNC=false beforehand.",
			(*config.Resolver).ExpectsFewerFsyncs),
		settingRule("codec", "From the restart, a codec in compression.type is applied on arrival. "+
			"The batch must then fit max.message.bytes, and share consumers need the codec.",
			func(r *config.Resolver, overrides map[string]string) bool {
				c := r.Topic(overrides).Compression
				return c != config.CompressionProducer && c != config.CompressionUncompressed
			}),
		{
			name: "timestamps",
			text: "From the restart, " + timestampDifference + " replaces a bound that the brokers only spell out at its default, " +
				"and may refuse records. To keep that bound, set " + timestampAfter + " on the topic.",
			ofTopic: func(_ *config.Resolver, _ string, d describedConfigs) bool {
				bound, difference := d.effective[timestampAfter], d.effective[timestampDifference]
				spelledOut := !d.own(timestampAfter) && bound == config.TopicDefinition(timestampAfter).Default
				return spelledOut && difference != "" && difference != bound
			},
		},
		{
			name: "keep_compressed",
			text: "Leave " + config.KeepCompressed + " in the nodes' settings until the feature level is 16, " +
				"or the compression of their topics changes.",
			ofNode: func(_ *config.Resolver, d describedConfigs) bool {
				return d.source[config.KeepCompressed] == kmsg.ConfigSourceStaticBrokerConfig
			},
		},
		{
			name: "kept_batches",
			text: "From level 16, batches that are kept compressed are unpacked and compressed at rest, also those that are there " +
				"already. That costs CPU and slows replays. To decline it: " + declineCommand,
			ofNode: func(_ *config.Resolver, d describedConfigs) bool {
				return judgeCodecs(map[string]describedConfigs{"": d}, nil).keepsBatches
			},
			ofTopic: func(_ *config.Resolver, name string, d describedConfigs) bool { return codecsOf(name, d).keepsBatches },
		},
		{
			name: "producer",
			text: "compression.type=producer is set at run time, and brings no codec. If a tool sets it again from level 16 on, " +
				"consumers need the producers' codecs. Where one lacks them, set uncompressed instead, also in that tool.",
			ofNode: func(_ *config.Resolver, d describedConfigs) bool {
				dynamic := d.source[config.CompressionType] != kmsg.ConfigSourceStaticBrokerConfig
				keepsAll := config.KeepOf(d.effective[config.KeepCompressed]) == config.KeepAlways
				return dynamic && d.effective[config.CompressionType] == "producer" && !keepsAll
			},
			ofTopic: func(_ *config.Resolver, name string, d describedConfigs) bool {
				return len(codecsOf(name, d).Dormant) > 0
			},
		},
	}
}

// checkUpgrade returns the points that apply to an installation, in the changelog's order.
func checkUpgrade(in installation) *upgradeCheck {
	c := &upgradeCheck{Points: in.levelPoints(), Topics: in.topics, Complete: len(in.gaps) == 0}
	if len(in.mirrored) > 0 {
		c.Points = append(c.Points, upgradePoint{Name: "mirror", Topics: slices.Sorted(slices.Values(in.mirrored)),
			Text: "Promote the mirror only once all nodes are upgraded. 0.10.0 does not fsync for that, so a power failure would lose records."})
	}
	for _, rule := range configRules() {
		if p := rule.apply(in.nodes); len(p.Nodes)+len(p.Topics) > 0 {
			c.Points = append(c.Points, p)
		}
	}

	clients := "the clients: which codecs they have, and which are share consumers"
	if !in.alone {
		clients += "; producers with acks=0 or acks=1 are slowed from the restart while they outrun the followers"
	}
	c.NotExamined = append(slices.Clone(in.gaps), clients,
		"the nodes' files and environment, beyond the settings that they run with; the files of tools that set configs",
		"any topics that ACLs hide from this user")
	return c
}

// levelPoints returns the step for an installation below cluster.LevelFloor, or an empty list.
func (in installation) levelPoints() []upgradePoint {
	var older []int32
	for _, n := range in.nodes {
		if n.levelMax < int16(cluster.LevelFloor) {
			older = append(older, n.id)
		}
	}

	switch {
	case in.level >= int16(cluster.LevelFloor):
		return []upgradePoint{}
	case in.alone:
		return []upgradePoint{{Name: "level", Text: fmt.Sprintf("The first start raises the feature level from %d to %d. That changes "+
			"defaults, and no release before 0.10.0 opens the data afterwards; see `millrace docs feature-levels`.", in.level, cluster.LevelFloor)}}
	case len(older) > 0:
		return []upgradePoint{{Name: "older_release", Nodes: older, Text: "A release before 0.10.0 cannot run beside this one. " +
			"Upgrade to 0.10.0 first, or stop all nodes; see `millrace docs upgrade`. The other points are changes since 0.10.0."}}
	}
	return []upgradePoint{{Name: "level", Text: fmt.Sprintf("The feature level is %d. Run `millrace cluster upgrade` while all nodes "+
		"run 0.10.0, or an upgraded node refuses to start.", in.level)}}
}

// apply returns the rule's point, with the nodes and topics that meet it. Any node may come to lead a topic.
func (rule configRule) apply(nodes []installedNode) upgradePoint {
	p := upgradePoint{Name: rule.name, Text: rule.text}
	for _, n := range nodes {
		static := &config.Broker{MetaFsync: !strings.EqualFold(n.settings.effective[metaFsync], "false")}
		if rule.ofNode != nil && rule.ofNode(config.NewResolver(static, nil, n.settings.effective).Unmigrated(), n.settings) {
			p.Nodes = append(p.Nodes, n.id)
		}

		old := config.NewResolver(static, nil, nil).Unmigrated()
		for name, d := range n.topics {
			if rule.ofTopic != nil && rule.ofTopic(old, name, d) {
				p.Topics = append(p.Topics, name)
			}
		}
	}

	slices.Sort(p.Topics)
	p.Topics = slices.Compact(p.Topics)
	return p
}

// lines returns the check as text.
func (c *upgradeCheck) lines() []string {
	lines := []string{"", "Before you restart a node with this release:"}
	for _, p := range c.Points {
		lines = append(lines, "- "+p.Text)
		if len(p.Nodes) > 0 {
			lines = append(lines, "  Nodes: "+strings.ReplaceAll(strings.Trim(fmt.Sprint(p.Nodes), "[]"), " ", ", "))
		}
		if len(p.Topics) > 0 {
			lines = append(lines, "  Topics: "+someTopics(p.Topics))
		}
	}
	switch {
	case !c.Complete:
		lines = append(lines, "- The check is incomplete. Read \"Before you upgrade\" in the changelog for what it could not examine.")
	case len(c.Points) == 0:
		lines = append(lines, fmt.Sprintf("- No step was found for the nodes' settings and the %s that this user can see.",
			base.Count(int64(c.Topics), "topic")))
	}

	lines = append(lines, "", "Not examined:")
	for _, gap := range c.NotExamined {
		lines = append(lines, "- "+gap)
	}
	return lines
}
