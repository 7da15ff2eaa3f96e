package brokertest

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// Number reads a numeric test option from the environment, and returns otherwise if it is not set.
func Number(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	s := os.Getenv(name)
	if s == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TimeLimit reads how long a test may run from MILLRACE_TEST_TIME; 0 means no limit.
func TimeLimit(t *testing.T) time.Duration {
	t.Helper()
	s := os.Getenv("MILLRACE_TEST_TIME")
	if s == "" {
		return 0
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatalf("MILLRACE_TEST_TIME: %v", err)
	}
	return d
}

// Long marks a test that takes several seconds or needs more than Go. `make test` leaves it to `make test-long`.
func Long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs in make test-long")
	}
}
