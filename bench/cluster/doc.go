// Command cluster measures the cost of replication and the pauses of failover: three millrace nodes beside one, and
// beside three nodes of Apache Kafka, all on this host. docs/contributing/benchmarking.md describes the rows.
//
//	go run ./bench/cluster [-rows cpu,kill] [-systems single,millrace,plain,kafka,kafka-tls] [-dirs DIR,DIR] [-rounds 3]
//
// With the first argument rest it measures compression at rest instead, on files of records. That is the subject of the files rest*.go.
//
//	go run ./bench/cluster rest [-rows disk,replica] [-other PROGRAM] FILE...
//
// With life it follows such records from the producer to their replay, with one configuration for all rows, in the files life*.go.
//
//	go run ./bench/cluster life [-quick] [-rows stored,peak] [-other PROGRAM] FILE...
package main
