package netio

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"millrace/access/certs/certstest"
)

const tlsClientsVariable = "MILLRACE_TEST_TLS_CLIENTS"

// TestTLSClientsProcess runs the clients of BenchmarkTLSConnection in a separate process, so that they are not measured.
func TestTLSClientsProcess(t *testing.T) {
	var address string
	var count, size int
	if _, err := fmt.Sscan(os.Getenv(tlsClientsVariable), &address, &count, &size); err != nil {
		t.Skip("part of a benchmark")
	}
	for range count {
		c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
		must(t, err)
		defer c.Close()
		echoes(t, c, size)
	}
	fmt.Print("!")
	_, _ = io.ReadAll(os.Stdin)
}

// BenchmarkTLSConnection reports the server's CPU for an accept, a full handshake and one request, and the memory of the
// connection once it is idle.
func BenchmarkTLSConnection(b *testing.B) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(b, err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	must(b, err)
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse)
	}
	cpu := func() float64 {
		var r syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
		return float64(r.Utime.Nano()+r.Stime.Nano()) / 1e6
	}
	f := func(name string, pair tls.Certificate, size int) {
		b.Run(name, func(b *testing.B) {
			s := start(b, Options{Listeners: tlsListener(pair)})
			clients := exec.Command(os.Args[0], "-test.run=^TestTLSClientsProcess$")
			clients.Env = append(os.Environ(), fmt.Sprintln(tlsClientsVariable+"="+s.Addresses()[0], b.N, size))
			in, _ := clients.StdinPipe()
			out, _ := clients.StdoutPipe()
			heapBefore, cpuBefore := heap(), cpu()
			must(b, clients.Start())
			_, _ = out.Read(make([]byte, 1))
			b.ReportMetric((cpu()-cpuBefore)/float64(b.N), "cpu-ms/op")
			b.ReportMetric((heap()-heapBefore)/1000/float64(b.N), "idle-KB/op")
			in.Close()
			must(b, clients.Wait())
		})
	}
	p256 := certstest.New(b).Server()
	f("P-256", p256, 100)
	f("RSA-2048", tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, 100)
	f("P-256-large-request", p256, 100_000)
}
