// Command cluster measures the cost of replication and the pauses of failover: three millrace nodes beside one, and
// beside three nodes of Apache Kafka, all on this host. docs/contributing/benchmarking.md describes the rows.
//
//	go run ./bench/cluster [-rows cpu,kill] [-systems single,millrace,plain,kafka,kafka-tls] [-dirs DIR,DIR] [-rounds 3]
package main
