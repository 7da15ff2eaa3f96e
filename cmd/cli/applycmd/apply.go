// Package applycmd has the commands apply and export. Package strimzi reads their files and plans the changes.
package applycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/access/acl"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
	"millrace/internal/escape"
)

// applier is one run of apply.
type applier struct {
	*base.App
	client                      remote.Flags
	paths, protected            []string
	secrets, owner              string
	prune, exact, dryRun, check bool

	absolute  []string        // the paths, unless one is a pipe
	seen      map[string]bool // the files and directories that were read, with links resolved
	files     strimzi.Files
	passwords map[string]string // by user
	missing   []*strimzi.Declared
	session   *remote.Session
	cluster   *strimzi.Cluster
}

// Apply returns the command `millrace apply`.
func Apply(a *base.App) *cobra.Command {
	r := &applier{App: a, passwords: map[string]string{}, seen: map[string]bool{}}
	cmd := &cobra.Command{
		Use: "apply -f PATH", Short: "Make topics, users, ACLs and quotas match Strimzi's KafkaTopic and KafkaUser files", Args: base.NoArgs,
		Long: `Make topics, users, ACLs and quotas match Strimzi's KafkaTopic and KafkaUser files, and print the differences.
The files are checked before the first change, and partitions are never lowered. Without --exact or --prune nothing is deleted,
so a right that you remove from a file stays in force. The password of a super user is never replaced or deleted.

A password is read from the file SECRET/KEY under --secrets, or else from the variable MILLRACE_SECRET_<SECRET>_<KEY>.
SECRET and KEY are those of the user's secretKeyRef; by default they are the user's name and "password".`,
		Example: `  millrace apply -f kafka/ --exact --dry-run
  millrace apply -f kafka/ --exact --secrets /run/secrets --owner shop --prune
  kubectl kustomize overlays/prod | millrace apply -f - --exact --owner prod
  millrace apply -f kafka/ --check`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := r.checkFlags(cmd); err != nil {
				return err
			}
			if err := r.readFiles(); err != nil {
				return err
			}
			return r.client.Admin(cmd.Context(), r.run, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		},
	}
	r.client.Add(cmd)
	f := cmd.Flags()
	f.StringArrayVarP(&r.paths, "filename", "f", nil, "`PATH` of a YAML file or a directory, or - for standard input; repeatable")
	f.StringVar(&r.secrets, "secrets", "", "`DIR` with each password in a file SECRET/KEY, as Kubernetes mounts Secrets")
	f.StringVar(&r.owner, "owner", "", "`NAME` under which the cluster remembers what these files declare (default: their absolute path)")
	f.BoolVar(&r.exact, "exact", false, "delete the configs, ACLs and quotas that a declared topic or user has beyond those in its file")
	f.StringArrayVar(&r.protected, "protect-user", nil, "refuse files that set the password of user `NAME`, and never delete it; repeatable")
	f.BoolVar(&r.prune, "prune", false, "delete what this owner has declared before and the files no longer do, topics included")
	f.BoolVar(&r.dryRun, "dry-run", false, "print and validate the changes, but make none")
	f.BoolVar(&r.check, "check", false, "like --dry-run, but exit with 3 if the cluster differs from the files")
	f.StringVar(&r.files.StrimziCluster, "strimzi-cluster", "", "skip resources whose label strimzi.io/cluster is not `NAME`")
	return cmd
}

func (r *applier) checkFlags(cmd *cobra.Command) error {
	if err := base.RefuseEmpty(cmd, "secrets", "owner", "strimzi-cluster"); err != nil {
		return err
	}
	switch {
	case len(r.paths) == 0:
		return base.Usagef("name the files: millrace apply -f DIR")
	case slices.ContainsFunc(r.protected, func(name string) bool { return name == "" || strings.HasPrefix(name, acl.UserPrefix) }):
		return base.Usagef("--protect-user takes the name of a user, without %s", acl.UserPrefix)
	case !regexp.MustCompile(`^[\w.-]{0,249}$`).MatchString(r.owner):
		return base.Usagef("--owner %q must consist of up to 249 of the characters a-z A-Z 0-9 . _ -", r.owner)
	}
	r.dryRun = r.dryRun || r.check
	r.absolute = absolutePaths(r.paths)
	r.owner = cmp.Or(r.owner, strings.Join(r.absolute, ","))
	if r.owner == "" && r.prune {
		return base.Usagef("--prune needs --owner NAME for input from a pipe, which has no path to recognize it by")
	}
	return nil
}

func (r *applier) run(ctx context.Context, s *remote.Session) error {
	r.session = s
	if err := r.readCluster(ctx); err != nil {
		return err
	}
	r.readLeftOut()
	plan, refused, err := r.plan(ctx)
	if err != nil {
		return err
	}
	warnings, shortfalls := r.files.CompareDefaults(r.cluster)
	r.warn(slices.Concat(warnings, plan.Warnings))
	plan.Faults = append(plan.Faults, shortfalls...)
	faults := append(r.missingPasswords(), refused...)
	if r.dryRun {
		for _, change := range plan.Changes {
			r.printChange(change)
		}
	}
	switch {
	case r.check && len(faults) == 0: // What apply cannot repair is drift too.
		r.warn(plan.Faults)
	case len(faults)+len(plan.Faults) > 0:
		return r.refuse(append(plan.Faults, faults...))
	case !r.dryRun:
		if err := r.execute(ctx, plan); err != nil {
			return err
		}
	}
	r.printSummary(plan)
	if r.check && plan.Drift() {
		return base.ErrDrift
	}
	return nil
}

// readCluster reads the claims, the brokers' settings, and the resources that the files declare or the owner has claimed.
func (r *applier) readCluster(ctx context.Context) (err error) {
	r.cluster = strimzi.NewCluster()
	if r.cluster.Claims, err = readClaims(ctx, r.session); err != nil {
		if err = r.withoutClaims(err); err != nil {
			return err
		}
	}
	if err := r.readSettings(ctx); err != nil {
		return fmt.Errorf("read the brokers' settings: %w", err)
	}
	names := map[strimzi.Kind][]string{}
	for _, d := range r.files.Resources {
		if d.Mode == strimzi.Managed {
			names[d.Kind] = append(names[d.Kind], d.Name)
		}
	}
	for _, c := range r.cluster.Claims {
		if c.Owner == r.owner {
			names[c.Kind] = append(names[c.Kind], c.Name)
		}
	}
	if len(names[strimzi.Topic]) > 0 {
		if err := describeTopics(ctx, r.session, r.cluster, names[strimzi.Topic]); err != nil {
			return err
		}
	}
	if len(names[strimzi.User]) == 0 {
		return nil
	}
	users, _, err := describeUsers(ctx, r.session, r.cluster)
	if err != nil {
		return err
	}
	return r.checkPasswords(ctx, users)
}

// withoutClaims lets a user with rights on only some topics go on, unless it prunes.
func (r *applier) withoutClaims(err error) error {
	err = fmt.Errorf("the record of what apply manages: %w", remote.Explain(strimzi.ClaimsTopic, err))
	if r.prune || !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	escape.Fprintf(r.Err, "warning: this run is not recorded for --prune, which needs Create, Read and Write on topic %s\n",
		strimzi.ClaimsTopic)
	r.owner = ""
	return nil
}

// execute makes the changes in order, up to the first batch in which one fails, and records the claims.
func (r *applier) execute(ctx context.Context, plan *strimzi.Plan) error {
	changes := plan.Changes
	last := len(changes)
	if last > 0 && changes[last-1].ID == (strimzi.ID{Kind: strimzi.User, Name: r.client.User}) {
		last-- // A new password for the login must wait for the record, which needs new connections.
	}
	done, failure := r.makeChanges(ctx, changes[:last])
	if failure == nil {
		done = len(changes)
	}
	// Even after an interrupt, the topics that were created must be claimed.
	if err := cmp.Or(failure, r.record(context.WithoutCancel(ctx), plan.Claims(done))); err != nil {
		return err
	}
	_, err := r.makeChanges(ctx, changes[last:])
	return err
}

// makeChanges moves the changes that are done to the front, since one that fails does not stop the rest of its batch.
func (r *applier) makeChanges(ctx context.Context, changes []strimzi.Change) (done int, failure error) {
	for batch := range batches(changes, r.cluster) {
		if err := context.Cause(ctx); err != nil {
			return done, fmt.Errorf("%w; the changes listed so far were made, and apply can be repeated", err)
		}
		start := done
		for i, err := range r.change(ctx, batch, false) {
			if err == nil {
				r.printChange(batch[i])
				changes[done], changes[start+i] = changes[start+i], changes[done]
				done++
			} else if failure == nil {
				failure = fmt.Errorf("%s; the changes listed so far were made, and apply can be repeated", describeFailure(batch[i], err))
			} else {
				escape.Fprintf(r.Err, "%s\n", describeFailure(batch[i], err))
			}
		}
		if failure != nil {
			break
		}
	}
	return done, failure
}

func (r *applier) record(ctx context.Context, claims []strimzi.Claim) error {
	if len(claims) == 0 || r.owner == "" {
		return nil
	}
	if err := writeClaims(ctx, r.session, claims); err != nil {
		return r.withoutClaims(err)
	}
	return nil
}

func (r *applier) printChange(c strimzi.Change) {
	note := ""
	if c.Declared != nil {
		note = " (" + c.Declared.Place.String() + ")"
	} else if c.Reason != "" {
		note = " (" + c.Reason + ")"
	}
	escape.Fprintf(r.Out, "%c %s%s\n", c.Action, c.ID.String(), note)
	for _, step := range c.Steps {
		escape.Fprintf(r.Out, "    %s\n", step.String())
	}
}

func (r *applier) printSummary(plan *strimzi.Plan) {
	n := map[strimzi.Action]int{}
	for _, c := range plan.Changes {
		n[c.Action]++
	}
	format := "%d created, %d changed, %d deleted, %d unchanged"
	if r.dryRun {
		format = "dry run: %d to create, %d to change, %d to delete, %d unchanged"
	}
	text := fmt.Sprintf(format, n[strimzi.Add], n[strimzi.Alter], n[strimzi.Remove], plan.Unchanged)
	if n[strimzi.Keep] > 0 {
		text += fmt.Sprintf(", %d kept despite a difference", n[strimzi.Keep])
	}
	if r.files.Skipped > 0 {
		text += "; skipped " + base.Count(int64(r.files.Skipped), "other document")
	}
	fmt.Fprintln(r.Out, text+r.rightsInForce(plan))
}

// rightsInForce returns the end of the last line, which is all that many people read of a job's log.
func (r *applier) rightsInForce(plan *strimzi.Plan) string {
	declared, undeclared := plan.Rights()
	text := fmt.Sprintf("; %d rights that the files do not grant are still in force: ", declared+undeclared)
	if declared+undeclared == 1 {
		text = "; 1 right that the files do not grant is still in force: "
	}
	switch {
	case declared+undeclared == 0:
		return ""
	case plan.HeldRight:
	case undeclared == 0 && !r.exact:
		return text + "revoke with --exact"
	case declared == 0 && !r.prune:
		return text + "revoke with --prune"
	}
	return text + "see the lines with !"
}

func (r *applier) warn(notes []strimzi.Note) {
	for _, note := range notes {
		escape.Fprintf(r.Err, "warning: %s\n", note.String())
	}
}

// refuse prints the faults as a compiler does, so that editors can jump to them.
func (r *applier) refuse(faults []strimzi.Note) error {
	for _, fault := range faults {
		escape.Fprintf(r.Err, "%s\n", fault.String())
	}
	return fmt.Errorf("%s; nothing was changed", base.Count(int64(len(faults)), "fault"))
}
