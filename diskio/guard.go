package diskio

import (
	"fmt"
	"runtime/debug"
)

// Guarded is work that reads mapped bytes.
type Guarded interface{ RunGuarded() error }

// Guard runs work that reads mapped bytes, and turns a memory fault into ErrFault instead of a crash. Such a fault (SIGBUS)
// occurs if another process truncated the file or the disk cannot read the page. Other panics propagate. Guard does not
// allocate unless there is a fault.
func Guard(work Guarded) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		if r := recover(); r != nil {
			fault, ok := r.(interface{ Addr() uintptr })
			if !ok {
				panic(r)
			}
			err = fmt.Errorf("%w (address %#x)", ErrFault, fault.Addr())
		}
	}()
	return work.RunGuarded()
}
