package config

import (
	"errors"
	"math"
	"regexp"
	"strconv"
)

// The topic configs of Kafka 3.9 that Kafka 4 has removed.
const (
	downconversion      = "message.downconversion.enable"
	formatVersion       = "message.format.version"
	timestampDifference = "message.timestamp.difference.max.ms"
)

// topicKafka3 lists the configs that Kafka 4 has removed. They are unlisted, since tools copy a topic's listed configs to Kafka 4.
func topicKafka3() []*Definition {
	const origin = " It is a config of Kafka 3.9."

	release := regexp.MustCompile(`^(0\.(8|9|10|11)|[1-3])\.[0-9](-IV[0-9]|(\.[0-9]+)*)$`)
	checkRelease := func(v Parsed) error {
		if !release.MatchString(v.Text) {
			return errors.New("value must be a version of Kafka before 4, such as 0.10.2 or 2.8-IV1")
		}
		return nil
	}

	difference := numbered(timestampDifference, Long, "", 0,
		"Replaces each of message.timestamp.before.max.ms and message.timestamp.after.max.ms for which neither the topic nor "+
			"the broker sets a limit."+origin)
	difference.Null = true

	return []*Definition{
		unlisted(difference),
		{Name: downconversion, Type: Bool, Default: "true", Unlisted: true,
			Doc: "Whether records are converted for consumers of Fetch v0 to v3. Otherwise they get UNSUPPORTED_VERSION." + origin},
		{Name: formatVersion, Type: String, Default: "3.0-IV1", Unlisted: true, Standing: NoMeaning,
			Check: checkRelease, Valid: "[0.8.0,...,3.9-IV0]",
			Doc: "The format of stored records. Accepted, and changes nothing, as in Kafka since 3.0 (KIP-724)." + origin},
	}
}

// timestampBound returns the value in force of message.timestamp.before.max.ms or message.timestamp.after.max.ms. As in Kafka 3.9,
// a limit under that name wins over message.timestamp.difference.max.ms, even if it is the broker's (KIP-937). A broker that
// only spells out its default sets no limit.
func (r *Resolver) timestampBound(name string, overrides map[string]string) int64 {
	bound := r.topicValue(name, overrides).Number
	difference := r.search(TopicDefinition(timestampDifference), overrides)
	if len(difference) == 0 {
		return bound
	}

	_, own := overrides[name]
	set := own || bound != TopicDefinition(name).defaultValue().Number
	if set && bound < math.MaxInt64 {
		return bound
	}
	return difference[0].parsed.Number
}

// applyTimestampBounds shows the bounds that message.timestamp.difference.max.ms has replaced.
func (r *Resolver) applyTimestampBounds(entries []Entry, overrides map[string]string) {
	if _, set := overrides[timestampDifference]; !set {
		return
	}
	for _, name := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
		Find(entries, name).Apply(strconv.FormatInt(r.timestampBound(name, overrides), 10))
	}
}
