// Package bottlenecks stages each cause that `millrace diagnose` knows on three real nodes, expects it to be named first, follows the
// advice, and expects the finding to go. The verdicts on consumers are staged with Java and librdkafka too.
// It needs root and an idle host, so only `make test-diagnose` runs it.
package bottlenecks
