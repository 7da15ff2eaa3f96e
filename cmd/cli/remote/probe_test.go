package remote

import (
	"net"
	"testing"
	"time"
)

func TestBrokerIsNotSilentWhileItsProbeHasTime(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	p, address := &Prober{Timeout: time.Hour}, listener.Addr().String()
	go p.probe(t.Context(), []string{address, address})
	probed, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer probed.Close()
	time.AfterFunc(20*time.Millisecond, func() { probed.Write([]byte{0}) })
	conn, err := p.Dial(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
