package backup

import (
	"fmt"
	"os"
	"strings"
)

// An old copy adopts the store's records and its version increases, so after a restart missingFrom may no longer see any
// difference from the backup. The finding is therefore kept in a file for as long as the owner epoch is unchanged.

func staleError(finding string) error {
	return fmt.Errorf("%w (%s). If the original still runs, stop this copy. Otherwise stop all nodes and run `millrace cluster recover` "+
		"to go on with this state, or `millrace cluster restore` to go on with the store's", ErrStale, finding)
}

func recordStale(path string, epoch uint64, finding string) error {
	return os.WriteFile(path, fmt.Appendf(nil, "%s: %s\n", ownerName(epoch), finding), 0o640)
}

// recallStale returns the finding that recordStale wrote for an epoch. It removes a file written for another epoch.
func recallStale(path string, epoch uint64) (finding string, found bool) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", false
	}
	finding, found = strings.CutPrefix(strings.TrimSpace(string(text)), ownerName(epoch)+": ")
	if !found {
		_ = os.Remove(path) // it has no effect if it stays
	}
	return finding, found
}
