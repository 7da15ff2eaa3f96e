package limits

import (
	"testing"

	bt "millrace/test/brokertest"
)

// TestFreshBrokerIsSmall: a broker on an empty directory takes at most 64 MiB of anonymous memory.
func TestFreshBrokerIsSmall(t *testing.T) {
	if bt.Outside() != "" {
		t.Skip("measures a broker of its own")
	}
	b := bt.Start(t, nil)
	bt.Dial(t, b.Addr).Alive()
	fresh := b.ResidentBytes(t)
	if fresh > 64<<20 {
		t.Errorf("%d bytes of anonymous memory, more than 64 MiB", fresh)
	}
	t.Logf("%d KiB fresh", fresh>>10)
}
