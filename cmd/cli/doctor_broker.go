package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/cmd/offline"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// checkBroker runs the checks that ask a running broker: the one that the flags name, or else the one that runs on the data
// directories, or else the one that the environment names.
func checkBroker(ctx context.Context, flags *remote.Flags, settings *config.Broker) (found []doctor.Finding) {
	flags.ReportsAddresses = true
	dir, brokers, running := offline.Running(ctx, settings.DataDirs)
	namedByFlag := flags.Given("broker") || flags.Given("client-config")
	var err error
	switch {
	case running && !namedByFlag:
		err = aimAtLocalBroker(ctx, flags, dir, brokers)
	case flags.NamesCluster(ctx):
		found, err = checkAdvertised(ctx, flags)
		if found[0].Level == doctor.Serious {
			if !namedByFlag { // A script that checks this host must not fail because of a variable that it has inherited.
				found[0].Level = doctor.Warning
			}
			return found // The other checks would take the nodes for down.
		}
	default:
		return nil
	}

	if err == nil {
		err = flags.Admin(ctx, func(ctx context.Context, adm *remote.Session) error {
			transactions, err := checkTransactions(ctx, adm, flags)
			found = slices.Concat(found, checkHealth(ctx, adm), checkUploads(ctx, adm), transactions, checkQueues(ctx, adm))
			return err
		})
	}
	if err != nil {
		found = append(found, doctor.Finding{Check: "transactions", Level: doctor.Note, Found: "not checked", Says: err.Error(),
			Repair: "give doctor --broker HOST:PORT or --client-config FILE"})
	}
	return found
}

// aimAtLocalBroker points the flags at the broker that runs on a data directory, whose cluster has these brokers.
func aimAtLocalBroker(ctx context.Context, flags *remote.Flags, dir string, brokers []*cluster.Broker) error {
	if _, err := os.Stat(filepath.Join(dir, config.AdminSocketName)); err == nil {
		if len(brokers) == 1 { // the socket leads to no other node
			flags.DataDir = dir
		} else if access, err := flags.Access(ctx); err != nil || access.Brokers == nil {
			return errors.New("the cluster needs a login")
		}
		return nil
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
	return flags.Cmd.Flags().Set("broker", strings.Join(addresses, ","))
}

// checkAdvertised returns one finding, and an error if no broker answers. That is only a warning, since scripts run doctor before they
// start the nodes.
func checkAdvertised(ctx context.Context, flags *remote.Flags) ([]doctor.Finding, error) {
	client, err := flags.Connect(ctx)
	if err != nil {
		return []doctor.Finding{{Check: "brokers", Level: doctor.Warning, Found: "none could be asked"}}, err
	}
	defer client.Close()

	f := doctor.Finding{Check: "advertised addresses", Level: doctor.OK, Found: "reachable from here"}
	if m := flags.FindMisdirection(ctx, flags.Session(client), true); m != nil {
		f.Level, f.Found, f.Says, f.Repair = doctor.Warning, "not reachable from here", m.Found(), m.Cure()
		if m.All {
			f.Level = doctor.Serious
		}
	}
	return []doctor.Finding{f}, nil
}
