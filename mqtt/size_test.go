package mqtt

import (
	"reflect"
	"testing"

	"millrace/netio"
)

// The limits are size classes of the allocator: a byte more costs every connection at least 32.
func TestConnectionStateKeepsItsSizeClass(t *testing.T) {
	if socket, client := reflect.TypeFor[netio.Conn]().Size(), reflect.TypeFor[conn]().Size(); socket > 448 || client > 512 {
		t.Errorf("netio.Conn has %d bytes and conn %d", socket, client)
	}
}
