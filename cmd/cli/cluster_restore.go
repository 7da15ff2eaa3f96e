package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/broker"
	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/cmd/settings"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/meta/config"
	"millrace/node"
	"millrace/objstore"
)

func clusterRestoreCommand(a *base.App) *cobra.Command {
	var (
		flags  settings.Flags
		o      offline.RestoreOptions
		from   string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "restore --from URL --data-dir DIR",
		Short: "Bring a cluster back from its object store after all its disks are lost",
		Long: `Fill an empty data directory with the topics, configs, group offsets, users, ACLs and quotas of the last
backup. Tiered topics have their records up to the last upload, and read them from the store; other topics are empty. Every
partition has one replica, on this node: start it, alone or with blank nodes. At the end, the restore prints the command that
brings back the replication factors and balances the leaders.

Without --dry-run=false it only shows what would be restored, and exits with 1 if objects are missing or truncated.
A restore takes the store over, and the old cluster stops uploading if it still runs.
With --drill neither this command nor the restored broker ever writes to the store.

The endpoint and the credentials come from --config, --set and the environment, as for serve.`,
		Example: `  millrace cluster restore --from s3://logs/prod --data-dir /var/lib/millrace
  millrace cluster restore --config broker.properties --data-dir /var/lib/millrace --dry-run=false
  millrace cluster restore --from s3://logs/prod --data-dir /tmp/drill --drill --dry-run=false`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := base.RefuseEmpty(cmd, "from", "config", "cluster-id", "node-id"); err != nil {
				return err
			}
			if from != "" {
				flags.Set = append(flags.Set, config.TierURL+"="+from)
			}
			loaded, err := loadSettings(a, flags)
			switch {
			case err != nil:
				return base.Usagef("settings:%s", listed(err))
			case loaded.Tier.URL == "":
				return base.Usagef("name the lost cluster's store: --from s3://BUCKET/PREFIX or file:///PATH")
			case flags.DataDir == "":
				return base.Usagef("name an empty directory to restore into: --data-dir DIR")
			}
			return restore(cmd.Context(), a, loaded, o, dryRun)
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "", "the lost cluster's millrace.tier.url, as `URL`")
	f.StringVarP(&flags.DataDir, "data-dir", "d", "", "empty or new data directory, as it will be given to serve")
	f.StringVarP(&flags.ConfigFile, "config", "c", "", "properties file with the node's settings")
	f.StringArrayVarP(&flags.Set, "set", "s", nil, "KEY=VALUE of a setting; repeatable")
	f.StringVar(&flags.NodeID, "node-id", "", "id of the restored broker, if it is not 1 (node.id)")
	f.StringVar(&o.ClusterID, "cluster-id", "", "id of the cluster to restore, if the store holds several")
	f.BoolVar(&o.Drill, "drill", false, "restore a copy that never writes to the store")
	f.BoolVar(&dryRun, "dry-run", true, "only show what would be restored")
	return cmd
}

func restore(parent context.Context, a *base.App, loaded *config.Broker, o offline.RestoreOptions, dryRun bool) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	store, closeStore, err := broker.OpenStore(loaded.Tier, a.Environ)
	if err != nil {
		return err
	}
	defer closeStore()
	progress := newRestoreProgress(a.Err, loaded.Tier.URL)
	o.Store, o.DataDirs, o.NodeID = objstore.Intercept(store, progress.request), loaded.DataDirs, loaded.NodeID
	o.Warn, o.Progress = progress.warn, progress.found
	r, err := offline.PlanRestore(ctx, o)
	if err != nil {
		return err
	}
	if err := a.Table(func(w *tabwriter.Writer) { writeRestoration(w, r) }); err != nil {
		return err
	}
	switch {
	case dryRun && len(r.Damage) > 0:
		return errors.New("the backup is damaged, unless those topics were deleted after it; " +
			"nothing was changed, and --dry-run=false restores the rest")
	case dryRun && o.Drill:
		fmt.Fprintln(a.Out, "\nNothing was changed. Add --dry-run=false to write the data directory.")
		return nil
	case dryRun:
		fmt.Fprintln(a.Out,
			"\nNothing was changed. --dry-run=false takes the store over: if the old cluster still runs, it stops uploading. "+
				"Add --drill to leave it alone.")
		return nil
	}
	defer a.RestoreOwner(o.DataDirs[0])
	if err := r.Apply(ctx); err != nil {
		return err
	}
	what := "Restored. The store belongs to this node"
	if o.Drill {
		what = "Restored for a drill. This node never writes to the store"
	}
	dirs := strings.Join(o.DataDirs, ",")
	if loaded.MetadataOnly {
		dirs = strings.Join(o.DataDirs[1:], ",") + ", metadata.log.dir=" + loaded.MetadataDir
	}
	escape.Fprintf(a.Out, "\n%s. Start it as node %d with --data-dir %s, %s=%s and the lost cluster's other settings.\n",
		what, o.NodeID, dirs, config.TierURL, loaded.Tier.URL)
	if r.FactorsFile != "" {
		file, err := filepath.Abs(r.FactorsFile)
		if err != nil {
			return err
		}
		escape.Fprintf(a.Out, "When the other nodes have joined, this brings back the replication factors and balances the leaders:\n"+
			"  millrace cluster balance --replication-factors %s --execute\n", file)
	}
	return nil
}

func writeRestoration(w *tabwriter.Writer, r *offline.Restoration) {
	escape.Fprintf(w, "cluster %s, state of %s\n\n", r.ClusterID, r.State.Taken.UTC().Format(time.RFC3339))
	fmt.Fprintln(w, "TOPIC\tPARTITIONS\tOFFSETS\tSIZE\tRECORDS\tLAST RECORD")
	var damage, untiered []string
	for t := range r.Image.Topics {
		var offsets, bytes, newest int64
		before := len(damage)
		for i := range t.Partitions {
			id := model.ShardID{Topic: t.ID, Partition: int32(i)}
			for _, err := range r.Damage[id] {
				damage = append(damage, fmt.Sprintf("%s-%d, %v", t.Name, i, err))
			}
			tier := r.Tiers[id]
			offsets, bytes = offsets+tier.End-tier.Start, bytes+tier.Bytes
			if tier.Holds() {
				newest = max(newest, tier.NewestTime)
			}
		}
		records := "up to the last upload"
		switch {
		case node.IsInternal(t):
			continue
		case !config.Tiered(t.Configs):
			records = "lost: the topic was not tiered"
			untiered = append(untiered, t.Name)
		case len(damage) > before:
			records = "damaged: see below"
		case offsets == 0:
			records = "none in the store"
		}
		escape.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", t.Name, len(t.Partitions), offsets, base.Size(bytes), records, timeAndAge(newest))
	}
	groups, offsets := r.Groups.Sizes()
	for _, id := range r.Groups.IDs() {
		offsets += len(r.Groups.SharePartitions(id))
	}
	fmt.Fprintf(w, "\n%s with %s, %d lowered to the end of a log; %s aborted\n%s, %s, %s\n", base.Count(int64(groups), "group"),
		base.Count(int64(offsets), "offset"), r.Lowered, base.Count(int64(r.Aborted), "open transaction"),
		base.Count(int64(len(r.Image.Users())), "user"), base.Count(int64(len(r.Image.ACLs())), "ACL"),
		base.Count(int64(len(r.Image.QuotaEntities())), "quota"))
	if len(untiered) > 0 {
		escape.Fprintf(w, "%s\n", untieredWarning(untiered, "the table"))
	}
	for _, line := range damage {
		escape.Fprintf(w, "%s\n", line)
	}
	for _, id := range r.Unknown {
		escape.Fprintf(w, "topics/%s belongs to a topic that is not in this backup; it is neither restored nor deleted\n", id)
	}
}

// timeAndAge formats a record's timestamp with its age. It returns "-" if there is no timestamp.
func timeAndAge(milliseconds int64) string {
	if milliseconds <= 0 {
		return "-"
	}
	at := time.UnixMilli(milliseconds).UTC()
	age := time.Since(at).Round(time.Second)
	if age < 0 {
		return at.Format(time.RFC3339) + ", in the future"
	}
	return fmt.Sprintf("%s, %v ago", at.Format(time.RFC3339), age)
}
