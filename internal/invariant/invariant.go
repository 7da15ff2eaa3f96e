// Package invariant checks what the code relies on, in builds with the tag invariants, such as the simulation. Other builds
// neither check nor panic.
//
// A call whose arguments cost something stands behind Enabled, so that the compiler removes them too:
//
//	if invariant.Enabled {
//		invariant.Check(to <= end, "%s is cut at %d, beyond its end %d", name, to, end)
//	}
package invariant

import "fmt"

// Check panics unless holds is true. The message says what is wrong.
func Check(holds bool, format string, args ...any) {
	if Enabled && !holds {
		panic("broken invariant: " + fmt.Sprintf(format, args...))
	}
}
