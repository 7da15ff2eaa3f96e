package proc

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// listening is the state of a listening socket in /proc/PID/net/tcp.
const listening = "0A"

// Listens reports whether the process listens on a TCP port of this host. It also returns true if that cannot be determined,
// because the process belongs to another user or has its own network namespace.
func (p *Process) Listens(port int) bool {
	own, err1 := os.Readlink(filepath.Join(p.root, "self/ns/net"))
	network, err2 := os.Readlink(p.file("ns/net"))
	files, err3 := os.ReadDir(p.file("fd"))
	if err1 != nil || err2 != nil || err3 != nil || own != network {
		return true
	}
	sockets := map[string]bool{}
	for _, name := range []string{"net/tcp", "net/tcp6"} {
		raw, _ := os.ReadFile(p.file(name)) // a host without IPv6 has no tcp6
		for line := range strings.Lines(string(raw)) {
			// number, local address, remote address, state, ..., inode
			f := strings.Fields(line)
			if len(f) < 10 || f[3] != listening {
				continue
			}
			_, local, _ := strings.Cut(f[1], ":")
			if n, err := strconv.ParseUint(local, 16, 16); err == nil && int(n) == port {
				sockets["socket:["+f[9]+"]"] = true
			}
		}
	}
	for _, file := range files {
		target, err := os.Readlink(p.file(filepath.Join("fd", file.Name())))
		if sockets[target] || errors.Is(err, fs.ErrPermission) {
			return true
		}
	}
	return false
}
