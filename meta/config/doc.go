// Package config holds the table of all settings. The table drives parsing and validation, the responses to DescribeConfigs,
// the output of --print-config, and docs/reference/configuration.md.
//
// Names, defaults and types are those of Apache Kafka 4.4; millrace's own settings begin with "millrace.". Each setting either
// takes effect, is accepted and ignored (its description says so), or is refused with a reason.
//
// A topic config is looked up in the topic's overrides, then in the broker's dynamic configs, the cluster-wide dynamic configs,
// the broker's static settings, and finally the table's default. Resolver does this lookup and returns a typed Topic or the
// entries for DescribeConfigs.
//
// keep.go reads the retired millrace.keep.compressed in terms of compression.type.
//
// Invariants:
//   - The package is pure: no files, no environment, no clock. The caller gathers the settings.
//   - Everything it returns is immutable, so goroutines share it without locks.
//   - Every default in the table parses, so a lookup can always fall back on it.
//   - Resolver skips a stored value that does not parse, since another version may have accepted it.
//   - A cluster.Topic's Configs may hold inherited defaults (inherited.go). Read a value through the resolver or Override, and
//     apply a client's change with Image.Reconfigure.
package config
