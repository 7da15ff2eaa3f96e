package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// BootstrapTopicsName is the setting that lists the topics to create at startup.
const BootstrapTopicsName = "millrace.bootstrap.topics"

// BootstrapTopic is one entry of millrace.bootstrap.topics. A zero or empty field stands for the broker's default.
type BootstrapTopic struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	CleanupPolicy     string
}

// BootstrapTopics returns the topics of millrace.bootstrap.topics.
func (b *Broker) BootstrapTopics() []BootstrapTopic {
	topics, _ := ParseBootstrapTopics(b.settings[BootstrapTopicsName].Value) // It has passed its Check.
	return topics
}

func checkBootstrapTopics(v Parsed) error {
	_, err := ParseBootstrapTopics(v.Text)
	return err
}

// ParseBootstrapTopics reads entries of the form NAME[:PARTITIONS[:REPLICAS[:POLICY]]], separated by commas or white space.
// Quotes, which compose files tend to leave in, are ignored.
func ParseBootstrapTopics(text string) (topics []BootstrapTopic, err error) {
	// The comma of the combined policy does not end an entry.
	text = regexp.MustCompile(`(?i):(compact,delete|delete,compact)($|[,\s"'])`).ReplaceAllString(text, ":compact+delete$2")
	form := regexp.MustCompile(`^([\w.-]{1,249})(?::([1-9]\d{0,8})?(?::([1-9]\d{0,3})?(?::((?i)compact|delete|compact\+delete)?)?)?)?$`)

	for entry := range strings.FieldsFuncSeq(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,"'`, r) }) {
		fields := form.FindStringSubmatch(entry)
		if fields == nil {
			return nil, fmt.Errorf("%q is not NAME:PARTITIONS:REPLICAS with counts from 1, optionally followed by :compact or :delete",
				clip(entry))
		}

		partitions, _ := strconv.Atoi(fields[2])
		replicas, _ := strconv.Atoi(fields[3])
		topic := BootstrapTopic{
			Name:              fields[1],
			Partitions:        int32(partitions),
			ReplicationFactor: int16(replicas),
			CleanupPolicy:     strings.ToLower(strings.ReplaceAll(fields[4], "+", ",")),
		}

		i := slices.IndexFunc(topics, func(t BootstrapTopic) bool { return t.Name == topic.Name })
		if i < 0 {
			topics = append(topics, topic)
		} else if topics[i] != topic {
			return nil, fmt.Errorf("topic %s is listed twice with different values: keep one entry", topic.Name)
		}
	}
	return topics, nil
}
