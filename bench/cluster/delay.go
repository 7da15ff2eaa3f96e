package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Nodes listen for each other on nearIP, and dial farIP, which is behind a TUN device. Each packet comes back from there later, with
// its addresses swapped. Unlike a proxy, this also delays the ACKs of TCP, so socket buffers and congestion control count, and
// unlike netem it needs no kernel module. All this happens in a network namespace of the benchmark's own.
const (
	nearIP      = "198.18.0.1"
	farIP       = "198.18.0.2"
	delayDevice = "delay0"
	packetMax   = 65000
	packetsMax  = 16384 // under way at once

	isolatedVariable = "MILLRACE_BENCH_ISOLATED"
)

func isolated() bool { return os.Getenv(isolatedVariable) != "" }

// runIsolated runs this program again in a new network namespace.
func runIsolated(ctx context.Context, args []string, out, progress io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	again := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", `ip link set lo up && exec "$0" "$@"`, self}, args...)...)
	again.Env = append(os.Environ(), isolatedVariable+"=1")
	again.Stdout, again.Stderr = out, progress
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	again.Cancel = func() error { return again.Process.Signal(os.Interrupt) }
	if err := again.Start(); err != nil {
		return fmt.Errorf("these rows need root, for a network namespace: %w", err)
	}
	return again.Wait()
}

// delayLine is the TUN device and the packets that are under way.
type delayLine struct {
	device   *os.File
	underWay chan *packet
	packets  sync.Pool
	running  sync.WaitGroup
}

type packet struct {
	bytes [packetMax]byte
	size  int
	due   time.Time
}

func openDelayLine(ctx context.Context, roundTrip time.Duration) (*delayLine, error) {
	device, err := openTUN(delayDevice)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}

	configure := exec.CommandContext(ctx, "ip", "-batch", "-")
	configure.Stdin = strings.NewReader(fmt.Sprintf("address add %s peer %s dev %s\nlink set %[3]s mtu %d txqueuelen %d up\n",
		nearIP, farIP, delayDevice, packetMax, packetsMax))
	if out, err := configure.CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("configure %s with ip: %w: %s", delayDevice, err, out), device.Close())
	}

	l := &delayLine{device: device, underWay: make(chan *packet, packetsMax)}
	l.packets.New = func() any { return new(packet) }
	l.running.Go(func() { l.collect(roundTrip / 2) })
	l.running.Go(l.deliver)
	return l, nil
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)

	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (l *delayLine) collect(delay time.Duration) {
	defer close(l.underWay)
	for {
		p := l.packets.Get().(*packet)
		size, err := l.device.Read(p.bytes[:])
		if err != nil {
			return
		}
		if version := p.bytes[0] >> 4; version == 4 {
			p.size = size
			p.due = time.Now().Add(delay)
			l.underWay <- p
		}
	}
}

func (l *delayLine) deliver() {
	for p := range l.underWay {
		time.Sleep(time.Until(p.due))
		source, destination := (*[4]byte)(p.bytes[12:]), (*[4]byte)(p.bytes[16:])
		*source, *destination = *destination, *source // No checksum depends on their order.
		_, _ = l.device.Write(p.bytes[:p.size])       // TCP sends a lost packet again.
		l.packets.Put(p)
	}
}

// close removes the device. It does nothing for a nil line.
func (l *delayLine) close() {
	if l != nil {
		l.device.Close()
		l.running.Wait()
	}
}
