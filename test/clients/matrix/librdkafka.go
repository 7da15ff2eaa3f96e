package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"millrace/test/clients/e2e"
)

// librdkafka is one configuration of librdkafka's test runner.
type librdkafka struct {
	addr       string
	protocol   string // The group protocol: "classic" or "consumer".
	scenario   string // The brokers' setup: "default" or "noautocreate".
	idempotent bool   // Makes every producer idempotent.
}

// tests lists the tests that apply to a single broker.
func (l librdkafka) tests() []test {
	groups := "groups"
	if l.protocol == "consumer" {
		groups = "consumer groups"
	}
	return slices.Concat(
		l.list("", "0001 0003 0005 0008 0012 0013 0015 0017 0031 0034 0036 0041 0044 0048 0054 0070 0073 0094"),
		l.list(groups, "0018 0019 0022 0029 0030 0040 0090 0102"),
		l.list("transactions", "0061 0103 0129"))
}

// clusterTests adds the tests that need three replicas or address several brokers. The admin test, 0081, runs by
// subtest, because it would end at the first one that needs ACLs.
func (l librdkafka) clusterTests() []test {
	return slices.Concat(
		l.list("", `0101 0007 0063 0069 0099 0112 0140 0081/CreateTopics 0081/DeleteTopics 0081/CreatePartitions
			0081/DescribeConfigs 0081/DeleteRecords 0081/ListConsumerGroups
			0081/DeleteGroups 0081/DeleteConsumerGroupOffsets 0081/ListOffsets 0081/AlterConsumerGroupOffsets
			0081/ListConsumerGroupOffsets`),
		l.tests(),
		l.list("transactions", javaProducerTest),
		l.list("the broker's Kerberos settings", "0081/AlterConfigs 0081/IncrementalAlterConfigs"))
}

const (
	aclCommandTests  = "0109 0115 0119" // These call kafka-acls.sh.
	javaProducerTest = "0098"
)

// aclTests lists the tests for a cluster with an authorizer.
func (l librdkafka) aclTests() []test {
	return l.list("", aclCommandTests+" 0081/CreateAcls 0081/DescribeAcls 0081/DeleteAcls 0081/UserScramCredentials")
}

func (l librdkafka) list(needs, names string) []test {
	var tests []test
	for name := range strings.FieldsSeq(names) {
		tests = append(tests, test{name, needs, func() (string, string) { return l.run(name) }})
	}
	return tests
}

// run runs one test, named NUMBER or NUMBER/SUBTEST.
func (l librdkafka) run(name string) (outcome, reason string) {
	dir := filepath.Join(e2e.Cache(), "librdkafka", "tests")
	if _, err := os.Stat(filepath.Join(dir, "test-runner")); err != nil {
		return "not run", "setup.sh librdkafka did not build the test runner"
	}
	conf := filepath.Join(dir, l.addr+".conf") // runs against different brokers may overlap
	settings := "bootstrap.servers=" + l.addr + "\nbroker.address.family=v4\ntest.topic.prefix=rdk\ntest.topic.random=true\n"
	if slices.Contains(strings.Fields(aclCommandTests), name) || name == javaProducerTest {
		settings += "test.timeout.multiplier=10\n" // each call starts a JVM
	}
	if err := os.WriteFile(conf, []byte(settings), 0o644); err != nil {
		return "fail", err.Error()
	}
	args := []string{"-L", "-p1"}
	if l.idempotent {
		args = append(args, "-P")
	}
	tools, err := filepath.Abs("java")
	if err != nil {
		return "fail", err.Error()
	}
	number, subtest, _ := strings.Cut(name, "/")
	env := []string{
		"TESTS=" + number, "RDKAFKA_TEST_CONF=" + conf, "TEST_KAFKA_VERSION=4.3.0", "TEST_LEVEL=2",
		"TEST_CONSUMER_GROUP_PROTOCOL=" + l.protocol, "TEST_SCENARIO=" + l.scenario, "LD_LIBRARY_PATH=../src:../src-cpp",
		"KAFKA_PATH=" + tools, "KAFKA_CLASSPATH=" + filepath.Join(e2e.Cache(), "java", "lib", "*"),
		"KAFKA_JARS=" + filepath.Join(e2e.Cache(), "java", "lib"),
	}
	if subtest != "" {
		env = append(env, "SUBTESTS=do_test_"+subtest+":")
	}
	out, err := process(20*time.Minute, dir, env, "./test-runner", args...)
	// 0101 only logs its failed assertions, and passes even if no record came from a follower.
	assertion := regexp.MustCompile(
		`rxbytes was not highest|expecting (rxbytes|three replicas|message value)|message consumed out of order`)
	logged := assertion.FindString(out)
	switch {
	case err != nil && strings.Contains(err.Error(), "segmentation fault"): // The last log line would be misleading.
		return "fail", "the test runner crashed: " + err.Error()
	case err != nil:
		return "fail", lastWords(out, err)
	case logged != "":
		return "fail", logged
	case subtest != "" && !regexp.MustCompile(`do_test_`+subtest+`:\d+.*PASS`).MatchString(out),
		!regexp.MustCompile(number + `_\w+\s*\|\s*PASSED`).MatchString(out): // The runner's total says PASSED even after a skip.
		return "skip", lastWords(out, errors.New("the test skips itself"))
	}
	return "pass", ""
}
