package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/remote"
	"millrace/meta/config"
)

const (
	gainCommand    = "millrace config set brokers " + config.CompressionType + "=producer"
	declineCommand = "millrace config set brokers " + config.CompressAfter + "=-1"

	// namedTopicsMax limits a list of topics in a sentence. JSON has them all.
	namedTopicsMax = 50
)

// codecReport says what cluster.LevelUnpack means for the compression of an installation's topics.
type codecReport struct {
	// Command gives the producers' codecs to all topics that have made no choice of their own. It is empty if they have them already,
	// or if the brokers have chosen another compression.type.
	Command string `json:"command,omitempty"`
	// Dormant are the topics whose own compression.type=producer brings no codec until it is set again.
	Dormant []string `json:"dormant,omitempty"`
	// Declining are the topics that Command leaves out, since they set config.KeepCompressed to false.
	Declining []string `json:"declining,omitempty"`

	keepsBatches bool
}

func reportCodecs(ctx context.Context, s *remote.Session, v *clusterView) (*codecReport, error) {
	var ids []string
	for _, b := range v.brokers {
		if !b.IsFenced {
			ids = append(ids, fmt.Sprint(b.NodeID))
		}
	}
	brokers, err := describeForUpgrade(ctx, s, kmsg.ConfigResourceTypeBroker, ids)
	if err != nil {
		return nil, err
	}
	topics, err := describeForUpgrade(ctx, s, kmsg.ConfigResourceTypeTopic, v.topics)
	if err != nil {
		return nil, err
	}
	return judgeCodecs(brokers, topics), nil
}

func judgeCodecs(brokers, topics map[string]describedConfigs) *codecReport {
	migrated := config.NewResolver(&config.Broker{}, nil, nil)
	old := migrated.Unmigrated()
	namesProducer := func(d describedConfigs) bool {
		return migrated.Topic(map[string]string{config.CompressionType: d.effective[config.CompressionType]}).Compression ==
			config.CompressionProducer
	}

	r := new(codecReport)
	gains, chosen := false, false
	for _, d := range brokers {
		keep := config.KeepOf(d.effective[config.KeepCompressed])
		r.keepsBatches = r.keepsBatches || keep != config.KeepNever
		gains = gains || keep != config.KeepAlways
		chosen = chosen || !namesProducer(d)
	}

	for _, name := range slices.Sorted(maps.Keys(topics)) {
		d := topics[name]
		if old.For(name).Topic(d.effective).Compression != config.CompressionUncompressed {
			r.keepsBatches = true
			continue
		}
		if !namesProducer(d) {
			continue
		}

		if d.own(config.CompressionType) {
			r.Dormant = append(r.Dormant, name)
		}
		if d.own(config.KeepCompressed) && config.KeepOf(d.effective[config.KeepCompressed]) == config.KeepNever {
			r.Declining = append(r.Declining, name)
		} else {
			gains = true
		}
	}

	if gains && !chosen {
		r.Command = gainCommand
	}
	return r
}

// sentences returns the report as text.
func (r *codecReport) sentences() (lines []string) {
	if r.keepsBatches {
		lines = append(lines, "Batches that are kept compressed are unpacked and compressed at rest after "+config.CompressAfter+
			", also those that are there already. The smaller disk costs CPU, and a replay then gets more bytes, "+
			"or is slower for being compressed again. To decline it, best before the level is raised: "+declineCommand)
	}
	if len(r.Dormant) > 0 {
		lines = append(lines, "The compression.type=producer of these topics has brought no codec, and now shows as uncompressed. "+
			"Set that on those that must stay so. If producer is set again, on them or on the brokers, "+
			"their consumers need the producers' codecs: "+someTopics(r.Dormant))
	}
	if len(r.Declining) > 0 {
		lines = append(lines, "These topics have "+config.KeepCompressed+"=false, and stay uncompressed until you set "+
			"compression.type=producer on each: "+someTopics(r.Declining))
	}
	if r.Command != "" {
		lines = append(lines, "Once every consumer has the producers' codecs, let old and new topics send and replicate "+
			"compressed batches, as Kafka does: "+r.Command)
	}
	return lines
}

func someTopics(names []string) string {
	if more := len(names) - namedTopicsMax; more > 0 {
		return fmt.Sprintf("%s and %d more, which --dry-run --json lists", strings.Join(names[:namedTopicsMax], ", "), more)
	}
	return strings.Join(names, ", ")
}
