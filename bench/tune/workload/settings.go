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

const keepConfig = "millrace.keep.compressed"

// setting has the name of the Java client or of a topic config.
type setting struct{ key, value string }

func (s setting) String() string { return s.key + "=" + s.value }

// candidateOf leaves out the kept compression, whose default only the cluster knows.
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
	return append(clientSettings(c), setting{"partitions", strconv.Itoa(c.Partitions)}, setting{keepConfig, c.KeepCompressed})
}

func lines(settings []setting) []string {
	all := make([]string, len(settings))
	for i, s := range settings {
		all[i] = s.String()
	}
	return all
}

// changes returns the settings in which a candidate differs from the start.
func (r *Report) changes(c search.Candidate) []setting {
	start := allSettings(r.Start)
	return slices.DeleteFunc(allSettings(c), func(s setting) bool { return slices.Contains(start, s) })
}

func (r *Report) name(c search.Candidate) string {
	return cmp.Or(strings.Join(lines(r.changes(c)), " "), "your settings")
}

// Snippet is lines to paste.
type Snippet struct {
	For   string   `json:"for"`
	Lines []string `json:"lines"`
}

// snippets have the unchanged settings too, since each client library has other defaults than those that were measured.
func (r *Report) snippets() []Snippet {
	c, s := r.Best, r.Settings
	acks := "all"
	if s.Acks >= 0 {
		acks = strconv.Itoa(s.Acks)
	}
	producer := append(producerSettings(c), setting{"acks", acks}, setting{"enable.idempotence", strconv.FormatBool(s.Idempotent)})

	java := lines(producer)
	if needed := diagnosis.JavaBufferBytes(c.Partitions, c.BatchBytes, s.Client.BufferBytes); needed > 0 {
		java = append(java, fmt.Sprint("buffer.memory=", needed))
	}
	all := []Snippet{{"Java producer", java}, {"librdkafka producer", lines(producer)}}

	if r.Consumers > 0 {
		librdkafka := lines(consumerSettings(c))
		for i, line := range librdkafka {
			librdkafka[i] = strings.Replace(line, "fetch.max.wait.ms", "fetch.wait.max.ms", 1)
		}
		all = append(all, Snippet{"Java consumer", lines(consumerSettings(c))}, Snippet{"librdkafka consumer", librdkafka})
	}
	if command := r.topicCommand(); command != "" {
		all = append(all, Snippet{"Topic", []string{command}})
	}
	return append(all, Snippet{"Flags to add to millrace bench run or tune", []string{r.flags()}})
}

// topicCommand returns the command that gives a topic the best candidate's settings, or "" if it has them. A new topic also gets
// the replicas and configs with which it was measured.
func (r *Report) topicCommand() string {
	configs := maps.Collect(maps.All(r.TopicConfigs))
	command := ""
	if r.Best.KeepCompressed != r.Start.KeepCompressed {
		configs[keepConfig] = r.Best.KeepCompressed
		command = "millrace topic alter TOPIC --config " + keepConfig + "=" + r.Best.KeepCompressed
	}
	if r.Best.Partitions == r.Start.Partitions {
		return command
	}

	command = fmt.Sprintf("millrace topic create TOPIC --partitions %d --replication-factor %d", r.Best.Partitions, r.Replicas)
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		command += " --config " + key + "=" + configs[key]
	}
	return command
}

// flags turn the user's load into that of the best candidate, if they follow the user's own.
func (r *Report) flags() string {
	var flags []string
	for _, s := range r.changes(r.Best) {
		switch s.key {
		case "partitions":
			flags = append(flags, "--partitions", s.value)
		case keepConfig:
			flags = append(flags, "--topic-config", s.String())
		case "compression.type": // The user may have given it in either way, and the two must agree.
			flags = append(flags, "--codec", s.value, "--client-set", s.String())
		default:
			flags = append(flags, "--client-set", s.String())
		}
	}
	return strings.Join(flags, " ")
}
