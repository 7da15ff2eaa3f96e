package tier

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// realStore is a store of other people's software, whose server the test can take away.
type realStore struct {
	bucket *objstoretest.Bucket
	// Each begins an outage, and returns the function that ends it. The server refuses connections, or accepts them and is silent.
	refuse, hang func() (end func())
}

// onS3 returns a bucket of the server that .ci/with-s3 runs.
func onS3(t *testing.T) realStore {
	if objstoretest.RealS3() == "" {
		t.Fatal("needs an S3 server: run `make test-stores`")
	}
	b := objstoretest.NewS3(t)
	b.Calm()
	outage := func(fault objstore.Interceptor) func() func() {
		return func() func() {
			b.SetFault(fault)
			return func() { b.SetFault() }
		}
	}
	return realStore{b, outage(objstoretest.Down()), outage(objstoretest.Delay(time.Hour))}
}

// onRclone returns an rclone mount with its default options. Its only outage is a hang: once its retries have failed, rclone answers a
// refusing server as it does a deleted bucket.
func onRclone(t *testing.T) realStore {
	s := startSFTP(t)
	remote := fmt.Sprintf(":sftp,host=127.0.0.1,port=%s,user=test,key_file=%s,known_hosts_file=%s:",
		s.port, s.file("user"), s.file("known"))
	store := s.mount("rclone", "mount", remote)
	store.refuse = nil
	return store
}

// onSSHFS returns an sshfs mount that outlasts its connection.
func onSSHFS(t *testing.T) realStore {
	s := startSFTP(t)
	return s.mount("sshfs", "-f", "-F", "/dev/null", "-p", s.port, "-o", "reconnect,BatchMode=yes,IdentitiesOnly=yes",
		"-o", "IdentityFile="+s.file("user"), "-o", "UserKnownHostsFile="+s.file("known"), "test@127.0.0.1:/")
}

// sftpServer serves one directory on loopback, with keys that are made for the test.
type sftpServer struct {
	t       *testing.T
	dir     string
	port    string
	process *os.Process
	kill    func()
}

func startSFTP(t *testing.T) *sftpServer {
	addrs, err := bt.FreeAddrs(1)
	bt.Require(t, "a free port", err, nil)
	s := &sftpServer{t: t, dir: t.TempDir()}
	_, s.port, _ = net.SplitHostPort(addrs[0])
	for _, dir := range []string{"served", "mount"} {
		bt.Require(t, "mkdir", os.Mkdir(s.file(dir), 0o700), nil)
	}

	for _, key := range []string{"host", "user"} {
		bt.Require(t, "ssh-keygen", exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", s.file(key)).Run(), nil)
	}
	host, err := os.ReadFile(s.file("host.pub"))
	bt.Require(t, "read the host's key", err, nil)
	bt.Require(t, "write", os.WriteFile(s.file("known"), fmt.Appendf(nil, "[127.0.0.1]:%s %s", s.port, host), 0o600), nil)

	s.start()
	return s
}

func (s *sftpServer) file(name string) string { return filepath.Join(s.dir, name) }

func (s *sftpServer) start() {
	addr := "127.0.0.1:" + s.port
	s.process, s.kill = s.run("rclone", "serve", "sftp", s.file("served"), "--addr", addr, "--key", s.file("host"),
		"--authorized-keys", s.file("user.pub"))
	bt.Eventually(s.t, "the SFTP server listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
}

// run starts a program, which kill or the end of the test ends with its children. Its environment keeps this user's own settings and keys
// away from it.
func (s *sftpServer) run(program string, args ...string) (_ *os.Process, kill func()) {
	var output strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "RCLONE_CONFIG=" + s.file("rclone.conf")}
	cmd.Stderr = &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	bt.Require(s.t, "start "+program, cmd.Start(), nil)

	kill = sync.OnceFunc(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if text := output.String(); s.t.Failed() {
			s.t.Logf("%s %s:\n%s", program, args[0], text[max(len(text)-1000, 0):])
		}
	})
	s.t.Cleanup(kill)
	return cmd.Process, kill
}

// mount runs a FUSE client of the server, whose last argument is the mount point.
func (s *sftpServer) mount(program string, args ...string) realStore {
	at := s.file("mount")
	s.t.Cleanup(func() { unix.Unmount(at, unix.MNT_DETACH) })
	s.run(program, append(args, at)...)
	bt.Eventually(s.t, program+" has mounted the store", func() bool {
		var inside, outside unix.Stat_t
		return unix.Stat(at, &inside) == nil && unix.Stat(s.dir, &outside) == nil && inside.Dev != outside.Dev
	})

	refuse := func() func() {
		s.kill()
		return s.start
	}
	hang := func() func() {
		s.process.Signal(syscall.SIGSTOP)
		return func() { s.process.Signal(syscall.SIGCONT) }
	}
	return realStore{&objstoretest.Bucket{Store: objstore.Dir(s.file("served")), URL: "file://" + at}, refuse, hang}
}
