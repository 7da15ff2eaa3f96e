// Package routine compares what whole clients meet in routine operation on three nodes of millrace with what they meet on Apache Kafka:
// the errors that they are sent, and the faults in their records. steps_test.go is the routine, kafka.txt what it gave on Kafka, and
// verdict_test.go the comparison.
//
// A client is a program that keeps its library's defaults, has the client id NAME, and ends at the end of its input.
//
//	produce ADDRS NAME [idempotent]
//
// sends each line of its input, in one call if the library has one, and does not wait for the outcome before it sends the next:
//
//	TOPIC PARTITION KEY VALUE [TOPIC PARTITION KEY VALUE]...
//
// For each record it prints "ok VALUE" or "failed VALUE REASON".
//
//	consume ADDRS NAME GROUP TOPIC...
//
// reads in a group, from the start unless the group has offsets, commits as the library does, and prints each record:
//
//	record TOPIC PARTITION OFFSET VALUE
package routine
