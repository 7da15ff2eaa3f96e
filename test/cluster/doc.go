// Package cluster holds the tests that run several broker processes as a cluster. `make test-cluster` runs them;
// with -short, only the smoke test runs unless -run names others.
package cluster
