package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Names of the dead-letter configs.
const (
	DeadLetterTopic       = "errors.deadletterqueue.topic.name"         // group config
	TakesDeadLetters      = "errors.deadletterqueue.group.enable"       // topic config
	DeadLetterCopyRecord  = "errors.deadletterqueue.copy.record.enable" // group config
	DeadLetterCopyHeaders = "millrace.share.dlq.copy.headers"           // group config
	DeadLetterPrefix      = "errors.deadletterqueue.topic.name.prefix"
)

// Share holds the values that take effect for one share group (KIP-932, KIP-1191).
type Share struct {
	Session   time.Duration // share.session.timeout.ms
	Heartbeat time.Duration // share.heartbeat.interval.ms

	LockDuration  time.Duration // share.record.lock.duration.ms
	DeliveryLimit int           // share.delivery.count.limit
	LocksMax      int           // share.partition.max.record.locks
	Reset         OffsetReset   // share.auto.offset.reset
	ResetDuration time.Duration // Used with ResetByDuration.
	ReadCommitted bool          // share.isolation.level
	Renew         bool          // share.renew.acknowledge.enable
	RetryBackoff  time.Duration // millrace.share.retry.backoff.ms

	DeadLetterTopic  string // Empty if there is none.
	DeadLetterPrefix string // Required prefix of DeadLetterTopic; a dynamic broker setting.
	CopyRecord       bool   // errors.deadletterqueue.copy.record.enable
	CopyHeaders      bool   // millrace.share.dlq.copy.headers
}

// DeadLetterTarget holds the facts that decide whether a topic can be a group's DeadLetterTopic.
type DeadLetterTarget struct {
	Name, Prefix                string // Prefix is the value of DeadLetterPrefix
	Exists, Consents, Compacted bool   // Consents is the value of TakesDeadLetters
}

// Check returns an error, including the remedy, if dead letters cannot be written to the topic.
func (t DeadLetterTarget) Check() error {
	switch {
	case !strings.HasPrefix(t.Name, t.Prefix):
		return fmt.Errorf("the name %s does not begin with %s: change the group's %s", t.Name, t.Prefix, DeadLetterTopic)
	case !t.Exists:
		return fmt.Errorf("topic %s does not exist: create it with %s=true", t.Name, TakesDeadLetters)
	case !t.Consents:
		return fmt.Errorf("topic %s takes no dead letters: set %s=true on it", t.Name, TakesDeadLetters)
	case t.Compacted:
		return fmt.Errorf("topic %s takes no dead letters: compaction would remove letters: set cleanup.policy=delete on it", t.Name)
	}
	return nil
}

// OffsetReset says where a share group starts reading a partition that it has not read before.
type OffsetReset uint8

// The values of share.auto.offset.reset.
const (
	ResetLatest OffsetReset = iota
	ResetEarliest
	ResetByDuration
)

// Share returns the effective settings of a share group with these overrides.
func (r *Resolver) Share(overrides map[string]string) Share {
	value := func(name string) Parsed { return r.groupValue(name, overrides) }
	s := Share{
		Session:          milliseconds(value("share.session.timeout.ms").Number),
		Heartbeat:        milliseconds(value("share.heartbeat.interval.ms").Number),
		LockDuration:     milliseconds(value("share.record.lock.duration.ms").Number),
		DeliveryLimit:    int(value("share.delivery.count.limit").Number),
		LocksMax:         int(value("share.partition.max.record.locks").Number),
		ReadCommitted:    value("share.isolation.level").Text == "read_committed",
		Renew:            value("share.renew.acknowledge.enable").Bool,
		RetryBackoff:     milliseconds(value("millrace.share.retry.backoff.ms").Number),
		DeadLetterTopic:  value(DeadLetterTopic).Text,
		DeadLetterPrefix: r.broker(DeadLetterPrefix).Text,
		CopyRecord:       value(DeadLetterCopyRecord).Bool,
		CopyHeaders:      value(DeadLetterCopyHeaders).Bool,
	}
	s.Reset, s.ResetDuration, _ = parseOffsetReset(value("share.auto.offset.reset").Text) // already validated
	return s
}

// shareNumbers returns the numeric share group configs, and the broker settings that hold their defaults and bounds.
func shareNumbers() (group, broker []*Definition) {
	// value is the default and floor the least valid value. low and high are the defaults of the broker's bounds.
	add := func(name, value string, floor int64, low, high, doc string) {
		d := withSynonym("group."+name, numbered(name, Int, value, floor, doc))
		group = append(group, d)
		broker = append(broker, bounded(d, floor, low, high)...)
	}
	add("share.session.timeout.ms", "45000", 1, "45000", "60000",
		"How long the coordinator waits for a heartbeat before it removes a member from a share group.")
	add("share.heartbeat.interval.ms", "5000", 1, "5000", "15000", "How often members of a share group are told to send heartbeats.")
	add("share.record.lock.duration.ms", "30000", 1000, "15000", "60000",
		"How long a member has to acknowledge a record or renew its lock before the record may be delivered to another member.")
	add("share.delivery.count.limit", "5", 2, "2", "10", "The maximum number of delivery attempts for a record.")
	add("share.partition.max.record.locks", "2000", 100, "100", "4000",
		"The maximum number of records per partition that the members of a share group may have acquired at a time.")

	for _, d := range broker {
		switch { // Kafka's own ceilings; a delivery count is 16 bits on the wire
		case strings.HasSuffix(d.Name, "delivery.count.limit"):
			d.Check, d.Valid = between(2, 25)
		case strings.HasSuffix(d.Name, "max.record.locks"):
			d.Check, d.Valid = between(100, 10_000)
		}
	}
	return group, broker
}

// shareGroupConfigs lists the configs that a share group may set. groupTable fills in their scope.
func shareGroupConfigs() []*Definition {
	numbers, _ := shareNumbers()
	isolation, isolationValid := oneOf("read_uncommitted", "read_committed")
	return slices.Concat(numbers, []*Definition{
		checked(&Definition{Name: "share.auto.offset.reset", Type: String, Default: "latest",
			Doc: "Where a share group starts in a partition that it has not read before: " +
				"at the end as of its first subscription (latest), at the start (earliest), " +
				"or an ISO 8601 duration in the past, as in by_duration:PT1H."},
			func(v Parsed) error { _, _, err := parseOffsetReset(v.Text); return err }, "[latest, earliest, by_duration:PnDTnHnMnS]"),
		checked(&Definition{Name: "share.isolation.level", Type: String, Default: "read_uncommitted",
			Doc: "With read_committed, a share group gets no records of open or aborted transactions."}, isolation, isolationValid),
		{Name: "share.renew.acknowledge.enable", Type: Bool, Default: "true",
			Doc: "Whether members of a share group may renew the lock on a record."},
		limited("millrace.share.retry.backoff.ms", Int, "0", 0, hour,
			"How long a released record waits before its second delivery. The wait doubles with each further delivery."),
		checked(&Definition{Name: DeadLetterTopic, Type: String,
			Doc: "The topic that receives a dead letter for each record that is rejected or reaches the delivery limit. " +
				"Its name must begin with the value of " + DeadLetterPrefix + ", and it must set " + TakesDeadLetters + ". " +
				"If empty, such records are skipped."}, deadLetterTopic, ""),
		{Name: DeadLetterCopyRecord, Type: Bool, Default: "false",
			Doc: "Whether a dead letter carries the key and value of its record."},
		{Name: DeadLetterCopyHeaders, Type: Bool, Default: "false",
			Doc: "Whether a dead letter carries the headers of its record."},
	}, definitionsOf(NoMeaning, "When and where the assignment of a share group is computed. Accepted, and changes nothing: "+
		"the coordinator computes it at once.", "",
		"share.assignment.interval.ms int \"1000\"\nshare.assignor.offload.enable boolean \"true\""))
}

func brokerShareGroups() []*Definition {
	_, numbers := shareNumbers()
	return append(numbers,
		limited("group.share.max.size", Int, "200", 1, 1000, "The maximum number of members in a share group."),
		numbered("group.share.max.share.sessions", Int, "2000", 1,
			"The maximum number of share consumers that may fetch from this broker at a time."),
		dynamic(&Definition{Name: DeadLetterPrefix, Type: String, Default: "dlq.",
			Doc: "The prefix that the name of a dead-letter topic must have. It limits where dead letters can go, since the " +
				"broker writes them without checking any client's ACLs."}),
	)
}

func deadLetterTopic(v Parsed) error {
	illegal := func(c rune) bool {
		letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		digit := c >= '0' && c <= '9'
		return !letter && !digit && c != '.' && c != '_' && c != '-'
	}
	switch {
	case strings.HasPrefix(v.Text, "__"):
		return errors.New("names that begin with __ are for internal topics")
	case len(v.Text) > 249 || strings.ContainsFunc(v.Text, illegal):
		return errors.New("a topic name has up to 249 ASCII letters, digits, '.', '_' and '-'")
	}
	return nil
}

func parseOffsetReset(text string) (OffsetReset, time.Duration, error) {
	period, byDuration := strings.CutPrefix(text, "by_duration:")
	switch {
	case text == "latest":
		return ResetLatest, 0, nil
	case text == "earliest":
		return ResetEarliest, 0, nil
	case byDuration:
		if d, ok := parseISODuration(period); ok {
			return ResetByDuration, d, nil
		}
	}
	return 0, 0, errors.New("value must be latest, earliest, or by_duration: and an ISO 8601 duration such as PT1H or P2DT30M")
}

// parseISODuration parses PnDTnHnMn.nS, without signs. The result is capped at a century.
func parseISODuration(text string) (time.Duration, bool) {
	rest, ok := strings.CutPrefix(strings.ToUpper(text), "P")
	days, clock, timed := strings.Cut(rest, "T")
	if !ok || rest == "" || (timed && clock == "") {
		return 0, false
	}

	seconds := 0.0
	// take consumes a leading number with its unit. Malformed text is left in place, which fails the parse at the end.
	take := func(from *string, unit string, factor float64) {
		number, after, found := strings.Cut(*from, unit)
		if !found || strings.Trim(number, "0123456789.") != "" {
			return
		}
		n, err := strconv.ParseFloat(number, 64)
		if err != nil || (unit != "S" && strings.Contains(number, ".")) {
			return
		}
		seconds += n * factor
		*from = after
	}
	take(&days, "D", 86_400)
	take(&clock, "H", 3600)
	take(&clock, "M", 60)
	take(&clock, "S", 1)

	const century = 100 * 365 * 86_400
	return time.Duration(min(seconds, century) * float64(time.Second)), days == "" && clock == ""
}
