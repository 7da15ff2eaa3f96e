package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
)

const (
	// transactionOld is the age at which doctor warns of a transaction, as the alert MillraceTransactionOld does.
	transactionOld = 5 * time.Minute
	// transactionFindingsMax limits the findings about transactions, so that the others do not scroll away.
	transactionFindingsMax = 10
)

func checkTransactions(ctx context.Context, adm *remote.Session, flags *remote.Flags) ([]doctor.Finding, error) {
	set, err := topicPartitions(ctx, adm, nil, nil)
	if err != nil {
		return nil, err
	}
	scan, err := openTransactions(ctx, adm, set)
	if err != nil {
		return nil, err
	}
	return transactionFindings(flags, scan), nil
}

func transactionFindings(flags *remote.Flags, scan transactionScan) (found []doctor.Finding) {
	all := holdUps(scan.open)
	troubled := slices.DeleteFunc(slices.Clone(all), func(h holdUp) bool { return !h.olderThan(transactionOld) })
	for _, h := range troubled[:min(len(troubled), transactionFindingsMax)] {
		what, wayOut := h.words(flags)
		if h.Hanging {
			wayOut = "wait, since the broker may restore a lost commit; only then: " + wayOut
		}
		found = append(found, doctor.Finding{Check: "transactions", Level: doctor.Warning, Found: what, Repair: wayOut,
			Says: "it holds up the read_committed consumers and MQTT subscribers of " + partitionsText(h.partitions)})
	}
	if more := len(troubled) - len(found); more > 0 {
		found = append(found, doctor.Finding{
			Check: "transactions", Level: doctor.Warning, Found: fmt.Sprintf("%d more are old or hanging", more),
			Repair: fmt.Sprintf("millrace transaction find-hanging; millrace transaction list --older-than %v", transactionOld),
		})
	}
	if err := scan.fault(); err != nil {
		found = append(found, doctor.Finding{Check: "transactions", Level: doctor.Note, Found: "not all checked", Says: err.Error()})
	}
	if len(found) == 0 {
		found = append(found, doctor.Finding{Check: "transactions", Level: doctor.OK,
			Found: fmt.Sprintf("%d open, none hanging or older than %v", len(all), transactionOld)})
	}
	return found
}
