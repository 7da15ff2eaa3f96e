// Command crosscheck validates the load generator of package bench against real clients. Each client produces the same number
// of 1 KB records to a fresh millrace broker and reads them back, and the command prints its throughput and the broker's CPU
// time per GB. If the broker's figure barely depends on the client, the load generator is representative.
//
//	go run ./bench/crosscheck [-binary bin/millrace] [-records 500000] [-rounds 3] [-rdkafka PROGRAM] [-dir DIR]
//
// The clients are bench's P1 and F1, franz-go's kgo, Apache Kafka's ProducerPerformance and ConsumerPerformance (which need Java
// and Maven) and librdkafka's rdkafka_performance (from the PATH). Unavailable clients are reported and skipped. The broker
// runs on the first CPU and the clients on the others.
package main
