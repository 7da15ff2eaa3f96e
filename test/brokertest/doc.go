// Package brokertest starts a broker as a process, as its users do, and talks to it over the wire.
//
// The Kafka helpers do not use the broker's own codecs: frames come from kmsg or from hex, and batches from the builder in
// batch.go, in which every field can be made invalid. The same tests therefore run against any Kafka-compatible broker.
//
// With MILLRACE_TEST_BROKER=host:port the tests use that external broker instead of starting a process, and a test that
// needs settings, a restart or a kill is skipped with the reason. MILLRACE_TEST_BROKER_SETTINGS=key=value,... lists the
// settings with which the external broker was started, so that tests which need only those still run.
// MILLRACE_TEST_BACKEND=ring|posix forces the disk backend of the brokers that are started.
package brokertest
