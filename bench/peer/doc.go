// Package peer starts and stops the brokers of a comparison: millrace, Apache Kafka from its published jars or an installed
// distribution, and Mosquitto. It can also stand for an external broker, which it leaves alone.
//
// A started broker is a child process that dies with this one. It is stopped by its PID, and its data is below a directory
// that the caller created; nothing else is touched.
package peer
