// Package old runs clients that Kafka 4 no longer serves through a rolling restart of three nodes, beside franz-go and MQTT on the
// same topics: a plain, a compacted, a transactional and a decoded one.
//
// An old client is a program with the arguments ADDRS NAME TOPIC... and the client id NAME. It consumes the topics in the group NAME,
// from the start unless the group has offsets, commits as it goes, and prints each record:
//
//	record TOPIC PARTITION OFFSET KEY VALUE
//
// Meanwhile it produces each line of its input with acks=all and without retries, and prints "ok", or "failed" and the reason:
//
//	TOPIC PARTITION CODEC KEY VALUE [KEY VALUE]...
//
// At the end of its input it leaves the group and exits. A client whose runtime is missing is reported as not run; with
// MILLRACE_TEST_E2E_ALL=1 that is a failure.
package old
