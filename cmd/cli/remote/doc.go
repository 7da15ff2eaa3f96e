// Package remote connects commands to a running cluster: Flags and Session by the Kafka protocol, AdminClient by HTTP. It
// adds advice to their errors. A request is here only if several packages send it; any other is beside its command.
package remote
