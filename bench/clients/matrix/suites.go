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

	"millrace/bench/clients/e2e"
)

// suite is a set of tests that one program runs.
type suite struct {
	name  string
	tests func() []test
}

// test is one process. run returns the outcome and the reason for anything but a pass.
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

// process runs a command with a limit; its output comes back joined. With VERBOSE set, a failure prints it.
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
		err = fmt.Errorf("no end within %v", limit)
	}
	if err != nil && os.Getenv("VERBOSE") != "" {
		os.Stderr.Write(out.Bytes())
	}
	return out.String(), err
}

// lastWords picks the line of a log that says most about a failure.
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

// moduleDir is where the go command keeps a package of this module's dependencies.
func moduleDir(pkg string) (string, error) {
	out, err := exec.Command("go", "list", "-f", "{{.Dir}}", pkg).Output()
	return strings.TrimSpace(string(out)), err
}

// goTests makes one process a top-level test of a compiled test binary.
func goTests(binary, dir string, env []string, limit time.Duration, names []string, needs func(string) string, flags ...string) []test {
	var tests []test
	for _, name := range names {
		tests = append(tests, test{name, needs(name), func() (string, string) {
			parts := strings.Split(name, "/")
			for i := range parts {
				parts[i] = "^" + parts[i] + "$"
			}
			args := []string{"-test.v", "-test.timeout", limit.String(), "-test.run", strings.Join(parts, "/")}
			if !strings.Contains(name, "SASL") { // such a part of a test is a test of its own here
				args = append(args, "-test.skip", "^"+name+"$/SASL")
			}
			out, err := process(limit, dir, env, binary, append(args, flags...)...)
			switch {
			case err != nil:
				return "fail", lastWords(out, err)
			case strings.Contains(out, "--- SKIP") && needs(name) == "share groups": // they skip themselves below version 2 of ShareFetch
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
	// Two of these are here for what comes with groups: ConsumeRegex wants the topic __consumer_offsets, Issue1034 a coordinator.
	groups := strings.Fields(`ConsumeRegex Issue1034 Issue523 GroupSimple HookPollStart UnknownGroupOffsetFetchPinned GroupETL`)
	binary := filepath.Join(e2e.Cache(), "gotests", "kgo.test")
	listed, _ := exec.Command(binary, "-test.list", ".").Output()
	var names []string
	needs := map[string]string{}
	add := func(short []string, need string) {
		for _, s := range short {
			name := "Test" + s
			if !strings.Contains(string(listed), name+"\n") {
				name = "Test_" + s // some are written so
			}
			names, needs[name] = append(names, name), need
		}
	}
	add(plain, "")
	add(groups, "groups")
	add([]string{"848RegexBrokerResolves"}, "consumer groups")
	add([]string{"TxnEtl"}, "transactions")
	add(strings.Fields("ShareGroup ShareGroupETL ShareGroupAckOnClose ShareGroupOffsetsAdmin ConsumeRegexShareSkipsInternal"), "share groups")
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
		return []test{{"all", "", func() (string, string) { return "not run", "setup.sh gotests did not build it" }}}
	}
	dir, err := moduleDir("github.com/segmentio/kafka-go")
	if err != nil {
		dir = "."
	}
	// By what they ask of the broker; the rest of the names that sound alike test encodings only.
	groups := strings.Fields(`TestConsumerGroup TestConsumerGroupErrors TestClientDeleteGroups TestClientDescribeGroups
		TestClientFindCoordinator TestClientHeartbeat TestClientJoinGroup TestClientLeaveGroup TestClientListGroups
		TestClientOffsetCommit TestClientDeleteOffset TestClientSyncGroup TestReaderConsumerGroup TestRebalanceTooManyConsumers
		TestConsumerGroupWithMissingTopic TestConsumerGroupWithTopic TestConsumerGroupWithGroupTopicsSingle
		TestConsumerGroupWithGroupTopicsMultiple TestCloseLeavesGroup TestGenerationExitsOnPartitionChange
		TestGenerationStartsFunctionAfterClosed TestConn TestClient
		TestOffsetFetchRequestWithNoTopic TestOffsetFetchRequestWithOneTopic`)
	saslPart := "TestWriter/writing_a_message_with_SASL_Plain_authentication"
	byNeed := map[string][]string{
		"groups":        groups,
		"transactions":  strings.Fields("TestClientAddOffsetsToTxn TestClientAddPartitionsToTxn TestClientTxnOffsetCommit TestClientInitProducerId TestClientEndTxn"),
		"sasl":          {"TestUnsupportedSASLMechanism", saslPart},
		"acls":          strings.Fields("TestClientCreateACLs TestClientDeleteACLs TestClientDescribeACLs"),
		"quotas":        {"TestClientAlterClientQuotas"},
		"scram":         strings.Fields("TestAlterUserScramCredentials TestDescribeUserScramCredentials"),
		"reassignments": strings.Fields("TestClientAlterPartitionReassignments TestClientAlterPartitionReassignmentsMultiTopics TestClientListPartitionReassignments"),
		"elections":     {"TestClientElectLeaders"},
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
		if needs(name) == "transactions" { // these skip themselves from Kafka 3 on
			own = []string{env[0], "KAFKA_VERSION=2.8.0"}
		}
		tests = append(tests, goTests(binary, dir, own, 120*time.Second, []string{name}, needs)...)
	}
	return append(tests,
		goTests(filepath.Join(e2e.Cache(), "gotests", "kafkago-sasl.test"), dir, env, 120*time.Second, []string{"TestSASL"}, needsSASL)...)
}

// scriptTests are this project's own checks with real clients: scripts/NAME prints "ok WHAT", "FAIL WHAT: why" or
// "needs ABILITY WHAT" a line.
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
