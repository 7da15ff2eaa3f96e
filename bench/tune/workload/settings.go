package workload

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"millrace/bench"
	"millrace/bench/tune/search"
	"millrace/perf/diagnosis"
)

// setting has the name of the Java client, or is the number of partitions.
type setting struct{ key, value string }

func (s setting) String() string { return s.key + "=" + s.value }

func candidateOf(s bench.Settings) search.Candidate {
	return search.Candidate{
		Partitions:          s.Partitions,
		LingerMs:            int(s.Linger.Milliseconds()),
		BatchBytes:          s.Client.BatchBytes,
		Codec:               s.Codec,
		FetchMinBytes:       max(s.Client.FetchMinBytes, 1),
		FetchWaitMs:         cmp.Or(s.Client.FetchWaitMs, bench.FetchWaitMsDefault),
		PartitionFetchBytes: s.Client.PartitionFetchBytes,
	}
}

func producerSettings(c search.Candidate) []setting {
	return []setting{{"linger.ms", strconv.Itoa(c.LingerMs)}, {"batch.size", strconv.Itoa(c.BatchBytes)}, {"compression.type", c.Codec}}
}

func consumerSettings(c search.Candidate) []setting {
	return []setting{{"fetch.min.bytes", strconv.Itoa(c.FetchMinBytes)}, {"fetch.max.wait.ms", strconv.Itoa(c.FetchWaitMs)},
		{"max.partition.fetch.bytes", strconv.Itoa(c.PartitionFetchBytes)}}
}

func clientSettings(c search.Candidate) []setting {
	return append(producerSettings(c), consumerSettings(c)...)
}

func allSettings(c search.Candidate) []setting {
	return append(clientSettings(c), setting{"partitions", strconv.Itoa(c.Partitions)})
}

func lines(settings []setting) []string {
	all := make([]string, len(settings))
	for i, s := range settings {
		all[i] = s.String()
	}
	return all
}

// changed deletes the settings that the start has too.
func (r *Report) changed(settings []setting) []setting {
	start := allSettings(r.Start)
	return slices.DeleteFunc(settings, func(s setting) bool { return slices.Contains(start, s) })
}

func (r *Report) name(c search.Candidate) string {
	return cmp.Or(strings.Join(lines(r.changed(allSettings(c))), " "), "your settings")
}

// Snippet is lines to paste.
type Snippet struct {
	For   string   `json:"for"`
	Lines []string `json:"lines"`
}

// snippets have only what the search has changed. The rest of the start is partly assumed, and pasting it could overwrite a setting
// that the application depends on, such as acks.
func (r *Report) snippets(c search.Candidate) []Snippet {
	var all []Snippet
	add := func(name string, lines ...string) {
		if len(lines) > 0 {
			all = append(all, Snippet{name, lines})
		}
	}

	producer, javaOnly := r.batching(c).Changes(r.batching(r.Start))
	if c.Codec != r.Start.Codec {
		producer = append(producer, "compression.type="+c.Codec)
	}
	add("Java producer", slices.Concat(producer, javaOnly)...)
	add("librdkafka producer", producer...)

	consumer := lines(r.changed(consumerSettings(c)))
	librdkafka := slices.Clone(consumer)
	for i, line := range librdkafka {
		librdkafka[i] = strings.Replace(line, "fetch.max.wait.ms", "fetch.wait.max.ms", 1)
	}
	add("Java consumer", consumer...)
	add("librdkafka consumer", librdkafka...)

	if command := r.topicCommand(c); command != "" {
		add("Topic", command)
	}
	add("Flags to add to millrace bench run or tune", r.flags(c))
	return all
}

func (r *Report) batching(c search.Candidate) diagnosis.Batching {
	return diagnosis.Batching{
		LingerMs: c.LingerMs, BatchBytes: c.BatchBytes, Partitions: c.Partitions, BufferBytes: r.Settings.Client.BufferBytes,
	}
}

// topicCommand returns the command that makes a topic with a candidate's partitions, or "" if those are today's. The topic also gets the
// replicas and configs with which it was measured.
func (r *Report) topicCommand(c search.Candidate) string {
	if c.Partitions == r.Start.Partitions {
		return ""
	}

	command := fmt.Sprintf("millrace topic create TOPIC --partitions %d --replication-factor %d", c.Partitions, r.Replicas)
	for _, key := range slices.Sorted(maps.Keys(r.TopicConfigs)) {
		command += " --config " + key + "=" + r.TopicConfigs[key]
	}
	return command
}

// flags turn the user's load into that of a candidate, if they follow the user's own.
func (r *Report) flags(c search.Candidate) string {
	var flags []string
	for _, s := range r.changed(allSettings(c)) {
		switch s.key {
		case "partitions":
			flags = append(flags, "--partitions", s.value)
		case "compression.type": // The user may have given it in either way, and the two must agree.
			flags = append(flags, "--codec", s.value, "--client-set", s.String())
		default:
			flags = append(flags, "--client-set", s.String())
		}
	}
	return strings.Join(flags, " ")
}
