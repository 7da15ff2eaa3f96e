package backup

import (
	"encoding/json"
	"fmt"

	"millrace/internal/sys"
	"millrace/node/datadir"
)

// An old copy adopts the store's records and its version increases, so after a restart missingFrom may no longer see any
// difference from the backup. The finding is therefore kept in a file for as long as the owner epoch is unchanged.

func staleError(finding string) error {
	return fmt.Errorf("%w (%s). If the original still runs, stop this copy. Otherwise stop all nodes and run `millrace cluster recover` "+
		"to go on with this state, or `millrace cluster restore` to go on with the store's", ErrStale, finding)
}

// staleRecord is the content of Options.StaleFile.
type staleRecord struct {
	Owner   string `json:"owner"` // The name of the owner object under which the finding holds.
	Finding string `json:"finding"`
}

// recordStale fsyncs the finding, because a power cut must not let an old copy forget it.
func recordStale(path string, epoch uint64, finding string) error {
	return datadir.WriteJSON(path, staleRecord{ownerName(epoch), finding})
}

// recallStale returns the finding that recordStale wrote for an epoch. It removes a file written for another epoch.
func recallStale(path string, epoch uint64) (finding string, found bool) {
	var record staleRecord
	text, err := sys.ReadFile(path)
	if err != nil || json.Unmarshal(text, &record) != nil {
		return "", false
	}
	if record.Owner != ownerName(epoch) {
		_ = sys.Remove(path) // It has no effect if it stays.
		return "", false
	}
	return record.Finding, true
}
