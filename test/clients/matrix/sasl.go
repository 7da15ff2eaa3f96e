package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/clients/e2e"
)

// createUsers creates the users that the tests of kafka-go and confluent-kafka-go log in as.
func createUsers(addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer admin.Close()
	altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: "adminplain", Password: "admin-secret", Mechanism: kadm.ScramSha256, Iterations: 4096},
		{User: "adminscram256", Password: "admin-secret-256", Mechanism: kadm.ScramSha256, Iterations: 4096},
		{User: "adminscram512", Password: "admin-secret-512", Mechanism: kadm.ScramSha512, Iterations: 4096},
		{User: "testuser", Password: "testpass", Mechanism: kadm.ScramSha256, Iterations: 4096},
	})
	if err == nil {
		err = altered.Error()
	}
	if err != nil {
		return fmt.Errorf("create the suites' users: %w", err)
	}
	return nil
}

func needsSASL(string) string { return "sasl" }

// confluentGoTests lists confluent-kafka-go's tests of logins, users, ACLs and transactions. The rest would repeat librdkafka's.
func confluentGoTests() []test {
	var names []string
	for name := range strings.FieldsSeq(`ACLs Client_UserScramCredentials Client_DescribeTopics Client_DescribeCluster
		Client_DescribeConsumerGroupsAuthorizedOperations`) {
		names = append(names, "TestIntegration/TestAdmin"+name)
	}
	dir := filepath.Join(e2e.Cache(), "confluent")
	binary := filepath.Join(dir, "kafka.test")
	// The transaction tests read the broker's address from this file, and skip themselves without it.
	_ = os.WriteFile(filepath.Join(dir, "testconf.json"), []byte(`{"Brokers": "localhost:9092"}`), 0o644)
	transactional := goTests(binary, dir, nil, 300*time.Second, []string{"TestTransactionalProducer", "TestTransactionalSendOffsets"},
		func(string) string { return "transactions" })
	// With -docker.exists, the tests assume a broker on localhost:9092 with SASL on 9093.
	return append(goTests(binary, dir, nil, 300*time.Second, names, needsSASL, "-docker.exists"), transactional...)
}
