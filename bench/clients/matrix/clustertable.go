package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

const clusterIntro = `## On a cluster

    make test-clients-cluster    # over 10 minutes on two cores; needs curl; writes this section
    MILLRACE=$PWD/bin/millrace MATCH=0101 VERBOSE=1 bench/clients/cluster.sh librdkafka

| suite | nodes | contents |
|---|--:|---|
| kgo | 3 | franz-go's tests with replication factor 3, 50,000 records and millrace.keep.compressed=true |
| librdkafka | 3 | the tests above with default.replication.factor=3, those that need three replicas, and parts of the admin test (0081). Fetching from a follower (0101) and reading a Java producer's transactions (0098) need RapidJSON's headers; the assertions that 0101 only logs count as failures |
| consumer | 3 | the same with the consumer group protocol and idempotent producers |
| noautocreate | 3 | librdkafka's tests that need auto.create.topics.enable=false: topics created late, deleted and recreated |
| acls | 3 | librdkafka's tests of ACLs and SCRAM users, with an authorizer; some call Apache Kafka's AclCommand |
| sarama | 5 | sarama 1.62.0's functional tests (Go), through toxiproxy on ports 29091 to 29095 |

Apache Kafka was not run for comparison. librdkafka's tests of TLS and SASL logins are neither run nor counted. sarama has no functional tests of TLS, SASL or ACLs.
On a busy host, the runner of 0018 can crash in its own rebalance callback while the consumer closes; 0001 with idempotent producers is flaky as on one node, and so is 0103, which allows one call inside the client only 1 ms.

`

// clusterTable writes the cluster section of the page: the counts, and the tests that do not pass, grouped by reason.
// It is an error when a test fails and reasons.txt does not explain it.
func clusterTable(w io.Writer, paths []string) error {
	if len(paths) == 0 {
		return errors.New("cluster-table wants result files")
	}
	reasons, err := readReasons(filepath.Join(filepath.Dir(paths[0]), "..", "reasons.txt"))
	if err != nil {
		return err
	}
	const broker = "millrace"
	type group struct{ suite, outcome, reason string }
	var rows []row
	var groups []group
	var unexplained []string
	tests := map[group][]string{}
	for _, path := range paths {
		report, err := readReport(path)
		if err != nil {
			return err
		}
		for _, r := range report.Results {
			rows = append(rows, row{r.Suite, r.Test, map[string]Result{broker: r}})
			if r.Outcome == "pass" {
				continue
			}
			name := r.Suite + " " + r.Test
			if r.Outcome == "fail" && reasons[name] == "" {
				unexplained = append(unexplained, name)
			}
			g := group{r.Suite, r.Outcome, firstLine(r.Reason)}
			if r.Outcome != "not run" {
				g.reason = cmp.Or(reasons[name], g.reason)
			}
			if tests[g] == nil {
				groups = append(groups, g)
			}
			tests[g] = append(tests[g], r.Test)
		}
	}
	fmt.Fprint(w, clusterIntro)
	summary(w, []string{broker}, rows)
	fmt.Fprint(w, "\n| suite | tests | result | reason |\n|---|---|---|---|\n")
	for _, g := range groups {
		fmt.Fprintf(w, "| %s | %s | %s | %s |\n", g.suite, strings.Join(tests[g], ", "), g.outcome, strings.ReplaceAll(g.reason, "|", "\\|"))
	}
	if len(unexplained) > 0 {
		return fmt.Errorf("%d tests fail without a reason in reasons.txt: %s", len(unexplained), strings.Join(unexplained, ", "))
	}
	return nil
}
