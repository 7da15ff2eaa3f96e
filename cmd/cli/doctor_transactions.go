package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/cmd/offline"
	"millrace/meta/config"
)

const (
	// transactionOld is the age at which doctor warns of a transaction, as the alert MillraceTransactionOld does.
	transactionOld = 5 * time.Minute
	// transactionFindingsMax limits the findings about transactions, so that the others do not scroll away.
	transactionFindingsMax = 10
)

// askRunningBroker asks the broker that the flags name, or else the one that runs on the data directories, if any does.
func askRunningBroker(
	ctx context.Context, flags *remote.Flags, settings *config.Broker, ask func(context.Context, *remote.Session) error,
) error {
	if flags.Given("broker") || flags.Given("client-config") {
		return flags.Admin(ctx, ask)
	}
	return atRunningBroker(ctx, flags, settings.DataDirs, func() error { return flags.Admin(ctx, ask) })
}

func checkTransactions(ctx context.Context, flags *remote.Flags, settings *config.Broker) (found []doctor.Finding) {
	err := askRunningBroker(ctx, flags, settings, func(ctx context.Context, adm *remote.Session) error {
		set, err := topicPartitions(ctx, adm, nil, nil)
		if err != nil {
			return err
		}
		scan, err := openTransactions(ctx, adm, set)
		if err == nil {
			found = transactionFindings(flags, scan)
		}
		return err
	})
	if err != nil {
		return []doctor.Finding{{Check: "transactions", Level: doctor.Note, Found: "not checked", Says: err.Error(),
			Repair: "give doctor --broker HOST:PORT or --client-config FILE"}}
	}
	return found
}

// atRunningBroker points the flags at the broker that runs on the data directories, and calls do. Without one it does nothing.
func atRunningBroker(ctx context.Context, flags *remote.Flags, dataDirs []string, do func() error) error {
	dir, brokers, running := offline.Running(ctx, dataDirs)
	if !running {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, config.AdminSocketName)); err == nil {
		if len(brokers) == 1 { // the socket leads to no other node
			flags.DataDir = dir
			return do()
		}
		if access, err := flags.Access(ctx); err != nil || access.Brokers == nil {
			return errors.New("the cluster needs a login")
		}
		return do()
	}
	var addresses []string
	for _, b := range brokers {
		if len(b.Endpoints) > 0 && !b.Fenced {
			addresses = append(addresses, remote.HostPort(b.Endpoints[0].Host, b.Endpoints[0].Port))
		}
	}
	if len(addresses) == 0 {
		return errors.New("the data directory names no broker that is up")
	}
	if err := flags.Cmd.Flags().Set("broker", strings.Join(addresses, ",")); err != nil {
		return err
	}
	return do()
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
