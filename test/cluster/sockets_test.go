package cluster

import (
	"testing"

	"millrace/test/lab"
)

// The same cases run on the simulated kernel, which must behave as Linux does.
func TestSocketsOfLinux(t *testing.T) { lab.CheckSockets(t) }
