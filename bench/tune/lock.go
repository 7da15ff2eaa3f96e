package tune

import (
	"os"
	"syscall"
)

// lockNames are the files that a broker holds locks on in its data directory.
func lockNames() []string { return []string{"broker.lock", "LOCK"} }

// locked reports whether another process holds an exclusive lock on the file. It probes with a shared lock that it releases at
// once, and does not create or change the file.
func locked(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false // No broker uses the directory, or it runs as another user.
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == syscall.EWOULDBLOCK
}
