package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"millrace/cmd/broker"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/cmd/offline"
	"millrace/meta/config"
)

// checkStore tests the configured object store.
func checkStore(ctx context.Context, a *base.App, settings *config.Broker) (found []doctor.Finding) {
	if t := settings.Tier; t.URL != "" {
		store, closeStore, err := broker.OpenStore(t, a.Environ)
		if err != nil {
			return []doctor.Finding{{Check: "object store", Level: doctor.Serious, Found: "unusable", Says: err.Error()}}
		}
		defer closeStore()
		found = doctor.Store(ctx, store, settings, offline.StoredImage(ctx, settings.DataDirs))
	} else if t.Enabled || slices.ContainsFunc(settings.DataDirs, func(dir string) bool {
		entries, _ := os.ReadDir(filepath.Join(dir, broker.TierDirName))
		return len(entries) > 0
	}) {
		found = append(found, doctor.NoBackup("inside the data directory"))
	}
	return found
}

// checkUploads asks the running brokers for the state of their uploads to the object store.
func checkUploads(ctx context.Context, adm *remote.Session) (found []doctor.Finding) {
	brokers, err := adm.Brokers(ctx)
	if err != nil {
		return nil // checkTransactions fails too, and that is reported.
	}
	var ids []int32
	for _, b := range brokers.Brokers {
		ids = append(ids, b.NodeID)
	}
	status := sumStores(storeReports(ctx, adm, ids))
	if status == nil {
		return nil
	}
	for _, trouble := range status.troubles() {
		found = append(found, doctor.Finding{Check: "uploads", Level: doctor.Serious, Found: "failing, so the disks fill", Says: trouble})
	}
	if found == nil {
		f := doctor.Finding{Check: "uploads", Level: doctor.OK, Found: status.summary()}
		if status.Held+status.Disabled > 0 {
			f.Level, f.Says = doctor.Note, "records that are not uploaded stay on the disks, and a restore loses them; "+
				"`millrace topic describe` shows the partitions"
		}
		found = append(found, f)
	}
	return found
}
