package base

import (
	"millrace/cmd/owner"
	"millrace/internal/escape"
)

// RestoreOwner returns root-owned files to the broker's user. Every command that writes to a data directory calls it, even
// after a failure.
func (a *App) RestoreOwner(dir string) {
	if err := owner.Restore(dir); err != nil {
		escape.Fprintf(a.Err, "warning: %v\n", err)
	}
}
