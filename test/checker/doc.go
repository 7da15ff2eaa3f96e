// Package checker runs clients against a lab, records what they see, and reports what contradicts the broker's guarantees. There
// are checkers of plain logs, compaction and retention, tiering, transactions, share groups and MQTT; docs/contributing/testing.md
// says what each finds. They work alike on real processes and in the simulation.
package checker
