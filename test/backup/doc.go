// Package backup tests backup, restore and what tells an operator about the object store, through the command line and
// real brokers. It also has the benchmarks of tiered storage.
package backup
