package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"millrace/test/clients/e2e"
)

func clusterSuites(addr string) []suite {
	return []suite{
		{"kgo", func() []test { return kgoTests(addr, 3) }},
		{"librdkafka", librdkafka{addr, "classic", "default", false}.clusterTests},
		{"consumer", librdkafka{addr, "consumer", "default", true}.clusterTests},
		{"noautocreate", func() []test {
			l := librdkafka{addr, "classic", "noautocreate", false}
			return append(l.list("", "0107 0111"), l.list("Apache Kafka's kafka-topics.sh", "0045")...)
		}},
		{"acls", librdkafka{addr, "classic", "default", false}.aclTests},
		{"sarama", saramaTests},
	}
}

// saramaTests lists sarama's functional tests. The names come from the source, since the binary also holds the unit tests.
func saramaTests() []test {
	dir := filepath.Join(e2e.Cache(), "sarama")
	files, _ := filepath.Glob(filepath.Join(dir, "source", "functional_*_test.go"))
	if len(files) == 0 || os.Getenv("TOXIPROXY_ADDR") == "" { // Without this variable, the suite would start containers.
		return []test{{"all", "", func() (string, string) { return "not run", "needs the environment of cluster.sh" }}}
	}
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return []test{{"all", "", func() (string, string) { return "fail", err.Error() }}}
		}
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return goTests(filepath.Join(dir, "sarama.test"), dir, []string{"KAFKA_VERSION=4.3.0"}, 300*time.Second, names, saramaNeeds)
}

func saramaNeeds(name string) string {
	switch {
	case strings.Contains(name, "Java"),
		name == "TestFuncAdminListConsumerGroupOffsets", name == "TestConsumerFetchFollowerFailover",
		name == "TestFuncTxnProduceWithBrokerFailure", name == "TestFuncIdempotentBufferedSequence":
		return "Docker"
	case strings.Contains(name, "Txn"), strings.Contains(name, "Transactions"), name == "TestFuncInitProducerId3":
		return "transactions"
	}
	return ""
}
