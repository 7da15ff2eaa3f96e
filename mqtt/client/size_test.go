package client

import (
	"reflect"
	"testing"

	"millrace/netio"
)

// The limits are size classes of the allocator, so one byte more would cost every connection at least 32 bytes.
func TestConnectionStateKeepsItsSizeClass(t *testing.T) {
	if socket, client := reflect.TypeFor[netio.Conn]().Size(), reflect.TypeFor[Conn]().Size(); socket > 512 || client > 512 {
		t.Errorf("netio.Conn has %d bytes and Conn %d", socket, client)
	}
}
