// Command cluster measures the cost of replication and the pauses of failover: three millrace nodes beside one, and
// beside three nodes of Apache Kafka, all on this host. docs/contributing/benchmarking.md describes the rows.
//
//	go run ./bench/cluster [-rows cpu,kill] [-systems single,millrace,plain,kafka,kafka-tls] [-dirs DIR,DIR] [-rounds 3]
//
// With the first argument rest it measures compression at rest instead, on files of records. That is the subject of the files rest*.go.
//
//	go run ./bench/cluster rest [-rows disk,replay] [-other PROGRAM] FILE...
package main
