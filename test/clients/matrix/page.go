package main

// The fixed text of the last sections of docs/contributing/results.md. Those before "Clients on one broker" are written by hand in the
// page itself, and run.sh and cluster.sh preserve them.

const pageIntro = `## Clients on one broker

Unmodified clients and their own test suites run against millrace and, for comparison, against one Apache Kafka node without SASL or an
authorizer.

| Suite | Contents |
|---|---|
| kgo | franz-go's tests: produce, fetch, metadata, admin, groups, transactions and share groups |
| kafka-go | segmentio/kafka-go's tests, which use old API versions |
| confluent-go | confluent-kafka-go 2.12.0's tests of SASL, SCRAM users, ACLs and transactions |
| librdkafka | librdkafka's tests that apply to a single broker |
| idempotent | The librdkafka tests with idempotent producers |
| consumer | The librdkafka tests with the consumer group protocol (KIP-848) |
| scripts | This project's scripts for kafkajs, confluent-kafka, kafka-python, aiokafka, kcat 1.7.1, Kafka's tools, Streams and Connect |

`

const pageOutro = `
### Running the suites

    make test-clients    # about 20 minutes on two cores; rewrites this section
    MILLRACE=$PWD/bin/millrace SUITES=kgo test/clients/run.sh -match TestPooling
    BROKER="Apache Kafka 4.4" ADDR=localhost:9092 OUT=results/apache-kafka.json test/clients/run.sh

- You need Go, make, gcc, g++, Python, Node, Java and Maven. The rest is downloaded once into ~/.cache/millrace-clients.
- kafka-go and confluent-go need ports 9092 and 9093. If one is in use, the run moves to its own network namespace where permitted.
- test/clients/run.sh has each suite's broker settings.
- A test runs only if the broker advertises the APIs that it needs. A failure not listed in test/clients/reasons.txt fails a full run.
- test/clients/results/millrace.json gets the result of every test.

## TLS and SASL

    make test-clients-secure

This runs Java, librdkafka (confluent-kafka), franz-go, kafka-python, kafkajs and sarama on one node and on three, with ACLs enforced.
Over each kind of connection, every client must produce, consume each record once as a group member, and commit.

| Connection | Also checked |
|---|---|
| TLS | |
| Mutual TLS | Another user's certificate gets an authorization error. |
| PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 | Re-authentication, with logins that last 4 s. A wrong password gets an authentication error. |
| OAUTHBEARER | The same, with a token signed by the wrong key. kafkajs reports the error as a closed connection. |

It also creates, lists and deletes a SCRAM user, its quotas and its ACLs with Apache Kafka's ConfigCommand and AclCommand.
`

const clusterIntro = `## Clients on a cluster

    make test-clients-cluster    # over 10 minutes on two cores; needs curl; rewrites this section
    MILLRACE=$PWD/bin/millrace MATCH=0101 VERBOSE=1 test/clients/cluster.sh librdkafka

| Suite | Nodes | Contents |
|---|--:|---|
| acls | 3 | librdkafka's tests of ACLs and SCRAM users, with an authorizer |
| consumer | 3 | The librdkafka suite with the consumer group protocol and idempotent producers |
| kgo | 3 | franz-go's tests with three replicas |
| librdkafka | 3 | The single-broker tests with three replicas, plus follower fetching, Java transactions and parts of the admin test |
| noautocreate | 3 | librdkafka's tests that need ` + "`auto.create.topics.enable=false`" + ` |
| sarama | 5 | sarama 1.62.0's functional tests, through toxiproxy on ports 29091 to 29095 |

Apache Kafka was not run for comparison, and librdkafka's tests of TLS and SASL logins are left out. Its tests 0098 and 0101 need
RapidJSON's headers. On a busy host, 0018 can crash in its own rebalance callback, and 0001 and 0103 can miss their time limits.

`
