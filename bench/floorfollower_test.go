package bench

import (
	"crypto/aes"
	"crypto/cipher"
	"io"
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/perf"
)

const tlsRecordBytes = 16 << 10

// floorFollower is both ends of a replication link. The server's thread runs them in turn, so no wake-up is counted.
type floorFollower struct {
	b                *testing.B
	leader, follower net.Conn
	file             int
	position         int64
	cipher           cipher.AEAD // nil without TLS
	wire, stored     []byte
	nonce            [12]byte
}

func newFloorFollower(b *testing.B, load floorLoad) *floorFollower {
	f := &floorFollower{b: b, file: warmFile(b, int64(b.N)*int64(load.frame)), wire: make([]byte, 2*load.frame)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	f.check(err)
	defer listener.Close()
	f.leader, err = net.Dial("tcp", listener.Addr().String())
	f.check(err)
	f.check(f.leader.(*net.TCPConn).SetWriteBuffer(2 * load.frame))
	f.follower, err = listener.Accept()
	f.check(err)
	b.Cleanup(func() { f.leader.Close(); f.follower.Close() })
	if load.encrypted {
		block, err := aes.NewCipher(make([]byte, 16))
		f.check(err)
		f.cipher, err = cipher.NewGCM(block)
		f.check(err)
	}
	return f
}

func (f *floorFollower) check(err error) {
	if err != nil {
		f.b.Fatal(err)
	}
}

// replicate sends, receives, verifies, writes and confirms one append.
func (f *floorFollower) replicate(stored []byte) {
	if f.cipher == nil {
		stored = f.pass(f.leader, f.follower, stored)
	} else {
		stored = f.passEncrypted(stored)
	}
	_ = perf.CRC32C(stored)
	f.position += int64(must(f.b, len(stored), func() (int, error) { return unix.Pwrite(f.file, stored, f.position) }))
	f.pass(f.follower, f.leader, stored[:64])
}

func (f *floorFollower) pass(from, to net.Conn, frame []byte) []byte {
	_, err := from.Write(frame)
	f.check(err)
	_, err = io.ReadFull(to, f.wire[:len(frame)])
	f.check(err)
	return f.wire[:len(frame)]
}

func (f *floorFollower) passEncrypted(frame []byte) []byte {
	sealed := f.wire[:0]
	for record := range slices.Chunk(frame, tlsRecordBytes) {
		sealed = f.cipher.Seal(sealed, f.nonce[:], record, nil)
	}
	f.stored = f.stored[:0]
	for record := range slices.Chunk(f.pass(f.leader, f.follower, sealed), tlsRecordBytes+f.cipher.Overhead()) {
		var err error
		f.stored, err = f.cipher.Open(f.stored, f.nonce[:], record, nil)
		f.check(err)
	}
	return f.stored
}
