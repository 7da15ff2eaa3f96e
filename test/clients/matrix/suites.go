package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"millrace/test/clients/e2e"
)

// suite is a set of tests that one program runs.
type suite struct {
	name  string
	tests func() []test
}

// A test runs in a process of its own. run returns the outcome and, unless the test passed, the reason.
type test struct {
	name, needs string
	run         func() (outcome, reason string)
}

func suites(dir, addr string) []suite {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		port = "9092"
	}
	numeric := "127.0.0.1:" + port
	return []suite{
		{"kgo", func() []test { return kgoTests(numeric, 1) }},
		{"kafka-go", func() []test { return kafkaGoTests(addr) }},
		{"confluent-go", confluentGoTests},
		{"librdkafka", librdkafka{numeric, "classic", "default", false}.tests},
		{"idempotent", librdkafka{numeric, "classic", "default", true}.tests},
		{"consumer", librdkafka{numeric, "consumer", "default", false}.tests},
		{"scripts", func() []test { return scriptTests(dir, numeric) }},
	}
}

// process runs a command with a timeout and returns its combined output. If VERBOSE is set, it prints the output of a failure.
func process(limit time.Duration, dir string, env []string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.WaitDelay = 5 * time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %v", limit)
	}
	if err != nil && os.Getenv("VERBOSE") != "" {
		os.Stderr.Write(out.Bytes())
	}
	return out.String(), err
}

// lastWords returns the last line of out that looks like an error, or the text of err if there is none.
func lastWords(out string, err error) string {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	telling := regexp.MustCompile(`(?i)(_test\.go:\d+|error|fail|panic|expected|timeout|timed out|unexpected|assert)`)
	noise := regexp.MustCompile(`^(FAIL|--- (FAIL|PASS|SKIP)|=== )|NOT DELETING TOPIC`)
	for _, line := range slices.Backward(lines) {
		if text := strings.TrimSpace(line); telling.MatchString(text) && !noise.MatchString(text) {
			return text
		}
	}
	return err.Error()
}

// moduleDir returns the source directory of a package that this module depends on.
func moduleDir(pkg string) (string, error) {
	out, err := exec.Command("go", "list", "-f", "{{.Dir}}", pkg).Output()
	return strings.TrimSpace(string(out)), err
}

// goTests returns one test per name, each of which runs the compiled test binary for that name alone.
func goTests(binary, dir string, env []string, limit time.Duration, names []string, needs func(string) string, flags ...string) []test {
	var tests []test
	for _, name := range names {
		tests = append(tests, test{name, needs(name), func() (string, string) {
			parts := strings.Split(name, "/")
			for i := range parts {
				parts[i] = "^" + parts[i] + "$"
			}
			args := []string{"-test.v", "-test.timeout", limit.String(), "-test.run", strings.Join(parts, "/")}
			if !strings.Contains(name, "SASL") { // SASL subtests are listed as tests of their own.
				args = append(args, "-test.skip", "^"+name+"$/SASL")
			}
			out, err := process(limit, dir, env, binary, append(args, flags...)...)
			switch {
			case err != nil:
				return "fail", lastWords(out, err)
			case strings.Contains(out, "--- SKIP") && needs(name) == "share groups": // A skip means that ShareFetch v2 is missing.
				return "fail", lastWords(out, errors.New("the test skips itself"))
			case !strings.Contains(out, "--- PASS: "+name) && strings.Contains(out, "--- SKIP"):
				return "skip", lastWords(out, errors.New("the test skips itself"))
			case strings.Contains(out, "no tests to run"):
				return "fail", "no such test"
			}
			return "pass", ""
		}})
	}
	return tests
}

func kgoTests(addr string, replicas int) []test {
	plain := strings.Fields(`Ping Issue325 Issue337 Issue434 Issue648 Issue769 Issue810 Issue831 Issue865
		ConsumeTopicRetrieval ConsumeTopicRetrieval_Many AddRemovePartitions DirectPartitionPurge Pooling
		PauseIssue489 PauseIssueOct2023 Client_Produce Client_ProduceLargeMessages IssueFetchLargerThanBrokerMaxReadBytes
		IssueProduceBrokerTooOldFailsRecords IssueProduceSyncManualPartitionNegativeDoesNotPanic ConsumeMaxDecompressBatchBytes`)
	// ConsumeRegex is listed here because it needs the topic __consumer_offsets, and Issue1034 because it needs a coordinator.
	groups := strings.Fields(`ConsumeRegex Issue1034 Issue523 GroupSimple HookPollStart UnknownGroupOffsetFetchPinned GroupETL`)
	binary := filepath.Join(e2e.Cache(), "gotests", "kgo.test")
	listed, _ := exec.Command(binary, "-test.list", ".").Output()
	var names []string
	needs := map[string]string{}
	add := func(short []string, need string) {
		for _, s := range short {
			name := "Test" + s
			if !strings.Contains(string(listed), name+"\n") {
				name = "Test_" + s // Some names have an underscore.
			}
			names, needs[name] = append(names, name), need
		}
	}
	add(plain, "")
	add(groups, "groups")
	add([]string{"848RegexBrokerResolves"}, "consumer groups")
	add([]string{"TxnEtl"}, "transactions")
	shares := strings.Fields("ShareGroup ShareGroupETL ShareGroupAckOnClose ShareGroupOffsetsAdmin ConsumeRegexShareSkipsInternal")
	add(shares, "share groups")
	dir, err := moduleDir("github.com/twmb/franz-go/pkg/kgo")
	if err != nil {
		dir = "."
	}
	env := []string{"KGO_SEEDS=" + addr, fmt.Sprint("KGO_TEST_RF=", replicas), "KGO_LOG_LEVEL=none", "KGO_TEST_RECORDS=50000"}
	return goTests(binary, dir, env, 400*time.Second, names, func(name string) string { return needs[name] })
}

func kafkaGoTests(addr string) []test {
	binary := filepath.Join(e2e.Cache(), "gotests", "kafkago.test")
	listed, err := exec.Command(binary, "-test.list", "^Test").Output()
	if err != nil {
		return []test{{"all", "", func() (string, string) { return "not run", "setup.sh gotests did not build the tests" }}}
	}
	dir, err := moduleDir("github.com/segmentio/kafka-go")
	if err != nil {
		dir = "."
	}
	// These tests need a group coordinator. Others with similar names only test encodings.
	groups := strings.Fields(`TestConsumerGroup TestConsumerGroupErrors TestClientDeleteGroups TestClientDescribeGroups
		TestClientFindCoordinator TestClientHeartbeat TestClientJoinGroup TestClientLeaveGroup TestClientListGroups
		TestClientOffsetCommit TestClientDeleteOffset TestClientSyncGroup TestReaderConsumerGroup TestRebalanceTooManyConsumers
		TestConsumerGroupWithMissingTopic TestConsumerGroupWithTopic TestConsumerGroupWithGroupTopicsSingle
		TestConsumerGroupWithGroupTopicsMultiple TestCloseLeavesGroup TestGenerationExitsOnPartitionChange
		TestGenerationStartsFunctionAfterClosed TestConn TestClient
		TestOffsetFetchRequestWithNoTopic TestOffsetFetchRequestWithOneTopic`)
	saslPart := "TestWriter/writing_a_message_with_SASL_Plain_authentication"
	byNeed := map[string][]string{
		"groups": groups,
		"transactions": strings.Fields(`TestClientAddOffsetsToTxn TestClientAddPartitionsToTxn TestClientTxnOffsetCommit
			TestClientInitProducerId TestClientEndTxn`),
		"sasl":   {"TestUnsupportedSASLMechanism", saslPart},
		"acls":   strings.Fields("TestClientCreateACLs TestClientDeleteACLs TestClientDescribeACLs"),
		"quotas": {"TestClientAlterClientQuotas"},
		"scram":  strings.Fields("TestAlterUserScramCredentials TestDescribeUserScramCredentials"),
		"reassignments": strings.Fields(`TestClientAlterPartitionReassignments TestClientAlterPartitionReassignmentsMultiTopics
			TestClientListPartitionReassignments`),
		"elections": {"TestClientElectLeaders"},
	}
	needs := func(name string) string {
		for need, names := range byNeed {
			if slices.Contains(names, name) {
				return need
			}
		}
		return ""
	}
	names := append(strings.Fields(string(listed)), saslPart)
	var tests []test
	env := []string{"KAFKA_SKIP_NETTEST=1", "KAFKA_VERSION=4.0.0"}
	for _, name := range names {
		own := env
		if needs(name) == "transactions" { // These skip themselves on Kafka 3 and later.
			own = []string{env[0], "KAFKA_VERSION=2.8.0"}
		}
		tests = append(tests, goTests(binary, dir, own, 120*time.Second, []string{name}, needs)...)
	}
	saslBinary := filepath.Join(e2e.Cache(), "gotests", "kafkago-sasl.test")
	return append(tests, goTests(saslBinary, dir, env, 120*time.Second, []string{"TestSASL"}, needsSASL)...)
}

// scriptTests lists this project's own checks with real clients, one per file in scripts/. A script fails by printing a line that
// begins with "FAIL " or by its exit status, and reports a missing prerequisite with "not run: REASON".
func scriptTests(dir, addr string) []test {
	files, _ := filepath.Glob(filepath.Join(dir, "scripts", "[a-z]*.*"))
	slices.Sort(files)
	var tests []test
	cache := e2e.Cache()
	java := filepath.Join(cache, "java", "lib") + "/*"
	env := []string{
		"NODE_PATH=" + filepath.Join(cache, "node", "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1", "KAFKA_CLASSPATH=" + java,
		"PYTHONDONTWRITEBYTECODE=1",
	}
	runners := map[string]string{".py": filepath.Join(cache, "venv", "bin", "python"), ".js": "node", ".sh": "bash"}
	for _, file := range files {
		runner, ok := runners[filepath.Ext(file)]
		if !ok || filepath.Base(file) == "check.py" {
			continue
		}
		tests = append(tests, test{filepath.Base(file), "", func() (string, string) {
			if _, err := exec.LookPath(runner); err != nil {
				return "not run", runner + " is missing"
			}
			absolute, err := filepath.Abs(file)
			if err != nil {
				return "fail", err.Error()
			}
			out, err := process(600*time.Second, os.TempDir(), env, runner, absolute, addr)
			for line := range strings.Lines(out) {
				if strings.HasPrefix(line, "FAIL ") {
					return "fail", strings.TrimSpace(line)
				}
				if strings.HasPrefix(line, "not run: ") {
					return "not run", strings.TrimSpace(strings.TrimPrefix(line, "not run: "))
				}
			}
			if err != nil {
				return "fail", lastWords(out, err)
			}
			return "pass", ""
		}})
	}
	return tests
}
