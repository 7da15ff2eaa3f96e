package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/kafka/adminapi"
	"millrace/meta/config"
	"millrace/node"
)

const (
	uploadPoll = 200 * time.Millisecond
	// uploadLineInterval is the time between two lines of progress.
	uploadLineInterval = 2 * time.Second
	// uploadLeftLinesMax limits how many unfinished partitions the text output lists.
	uploadLeftLinesMax = 20
)

// uploadResult is the outcome of `cluster upload`.
type uploadResult struct {
	Partitions    int              `json:"partitions"` // The number of tiered partitions selected.
	Left          []*awaitedUpload `json:"left"`
	StateBackedUp bool             `json:"state_backed_up"`
	Untiered      []string         `json:"untiered_topics,omitempty"` // They would come back empty from a restore.
}

// awaitedUpload is a partition whose offsets [Offset, EndOffset) are not yet in the object store.
type awaitedUpload struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`     // -1 until a leader has reported.
	EndOffset int64  `json:"end_offset"` // The first high watermark that a leader reported, or -1.
	Reason    string `json:"reason"`

	leader int32
	final  bool // Set if waiting longer cannot help.
}

func clusterUploadCommand(a *base.App) *cobra.Command {
	var (
		flags  remote.Flags
		wait   time.Duration
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "upload [TOPIC...]",
		Short: "Upload pending records to the object store, and back up the cluster state",
		Long: `Upload the current records of the named topics, or of all tiered topics, without waiting for the interval. Then back up
the cluster state, with the offsets of consumer and share groups. The exit code is 0 only if all of that is uploaded.
It does not look for objects that the store has lost since their upload; a dry run of ` + "`millrace cluster restore`" + ` does.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			if wait <= 0 {
				return base.Usagef("--wait must be positive")
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				r, err := uploadRecords(ctx, a, s, names, wait)
				if err != nil {
					return err
				}
				err = backUpState(ctx, s, wait)
				r.StateBackedUp = err == nil
				return errors.Join(printUpload(a, r, asJSON), err)
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().DurationVar(&wait, "wait", 2*time.Minute, "give up when nothing was uploaded for this long")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// tieredPartitions lists the partitions of the named topics, which must be tiered, or of all tiered topics if names is empty. In
// that case it also returns the topics whose records a restore would lack.
func tieredPartitions(ctx context.Context, s *remote.Session, names []string) (_ []*awaitedUpload, untiered []string, _ error) {
	details, err := topics(ctx, s, names...)
	if err != nil {
		return nil, nil, err
	}
	var asked []string // describeTopics returns configs only for topics that are named.
	internal := map[string]bool{}
	for _, d := range details {
		asked = append(asked, d.Topic)
		internal[d.Topic] = isInternal(d.Topic, model.TopicID(d.ID))
	}
	described, err := describeTopics(ctx, s, asked, true)
	if err != nil {
		return nil, nil, err
	}
	all := []*awaitedUpload{}
	for _, t := range described {
		tiered := slices.ContainsFunc(t.Configs, func(c configDescription) bool {
			return c.Name == config.RemoteStorage && c.Value != nil && *c.Value == "true"
		})
		switch {
		case t.configsDenied:
			return nil, nil, errors.New("to tell which topics are tiered, the command needs the DESCRIBE_CONFIGS permission on each")
		case !tiered && len(names) > 0:
			return nil, nil, fmt.Errorf("topic %q is not tiered: set its config %s=true", t.Topic, config.RemoteStorage)
		case !tiered:
			if !internal[t.Topic] {
				untiered = append(untiered, t.Topic)
			}
			continue
		}
		for _, p := range t.Partitions {
			all = append(all, &awaitedUpload{Topic: t.Topic, Partition: p.Partition, Offset: -1, EndOffset: p.EndOffset, leader: p.Leader})
		}
	}
	return all, untiered, nil
}

// uploadRecords polls the leaders until they have uploaded everything or have made no progress for the duration wait.
func uploadRecords(ctx context.Context, a *base.App, s *remote.Session, names []string, wait time.Duration) (uploadResult, error) {
	left, untiered, err := tieredPartitions(ctx, s, names)
	if err != nil {
		return uploadResult{}, err
	}
	r := uploadResult{Partitions: len(left), Untiered: untiered}
	progressed, shown := time.Now(), time.Now()
	for {
		moved, err := askForUploads(ctx, s, left)
		if err != nil {
			return r, err
		}
		if moved {
			progressed = time.Now()
		}
		left = slices.DeleteFunc(left, func(u *awaitedUpload) bool { return u.EndOffset >= 0 && u.Offset >= u.EndOffset })
		r.Left = left
		if time.Since(progressed) > wait || !slices.ContainsFunc(left, func(u *awaitedUpload) bool { return !u.final }) {
			return r, nil
		}
		if time.Since(shown) >= uploadLineInterval {
			shown = time.Now()
			escape.Fprintf(a.Err, "%s in %d of %s to go; %s\n", base.Count(recordsOf(left), "record"), len(left),
				base.Count(int64(r.Partitions), "partition"), left[0].String())
		}
		if err := pauseUpload(ctx); err != nil {
			return r, err
		}
		findLeaders(ctx, s, left)
	}
}

func pauseUpload(ctx context.Context) error {
	if !sleep.For(ctx, uploadPoll) {
		return errors.New("interrupted; the uploads that have begun will continue")
	}
	return nil
}

func recordsOf(left []*awaitedUpload) (records int64) {
	for _, u := range left {
		if u.Offset >= 0 && u.EndOffset >= 0 {
			records += u.EndOffset - u.Offset
		}
	}
	return records
}

// findLeaders refreshes the leader and end offset of the partitions for which no leader has reported. On an error they stay
// unchanged.
func findLeaders(ctx context.Context, s *remote.Session, left []*awaitedUpload) {
	lost := map[topicPartition]*awaitedUpload{}
	var names []string
	for _, u := range left {
		if u.leader < 0 || u.EndOffset < 0 {
			lost[topicPartition{u.Topic, u.Partition}] = u
			names = append(names, u.Topic)
		}
	}
	if len(lost) == 0 {
		return
	}
	described, _ := describeTopics(ctx, s, slices.Compact(names), false)
	for _, t := range described {
		for _, p := range t.Partitions {
			u := lost[topicPartition{t.Topic, p.Partition}]
			if u == nil {
				continue
			}
			u.leader = p.Leader
			if u.EndOffset < 0 {
				u.EndOffset = p.EndOffset
			}
		}
	}
}

// askForUploads asks each leader once to upload, records the responses, and reports whether any upload has advanced.
func askForUploads(ctx context.Context, s *remote.Session, left []*awaitedUpload) (moved bool, err error) {
	var asked []topicDescription
	awaited := map[topicPartition]*awaitedUpload{}
	for _, u := range left {
		if len(asked) == 0 || asked[len(asked)-1].Topic != u.Topic {
			asked = append(asked, topicDescription{Topic: u.Topic})
		}
		t := &asked[len(asked)-1]
		t.Partitions = append(t.Partitions, partitionDescription{Partition: u.Partition, Leader: u.leader})
		awaited[topicPartition{u.Topic, u.Partition}] = u
		u.leader, u.Reason = -1, "no leader answers; see `millrace cluster status`"
	}
	requests := askLeaders(asked, func(partitionDescription) bool { return true })
	err = takeUploadStep(ctx, s, adminapi.UploadRecords, requests, func(id int32, resp *kmsg.DescribeLogDirsResponse) {
		store := adminapi.TierReport[adminapi.StoreReport](&resp.UnknownTags)
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					u, report := awaited[topicPartition{t.Topic, p.Partition}], adminapi.TierReport[node.TierReport](&p.UnknownTags)
					if u != nil && report != nil && store != nil {
						moved = u.note(id, report, store) || moved
					}
				}
			}
		}
	})
	return moved, err
}

// note records a leader's report, and reports whether the upload has advanced.
func (u *awaitedUpload) note(leader int32, r *node.TierReport, store *adminapi.StoreReport) (moved bool) {
	before := u.Offset
	u.leader, u.Offset, u.final = leader, max(r.TieredEnd, r.LocalStart), r.Disabled > 0
	switch {
	case r.Disabled > 0:
		u.Reason = "uploads are disabled by " + config.RemoteCopyDisable
	case r.Held > 0:
		u.Reason = "held by an open transaction; see `millrace transaction list`"
	case cmp.Or(r.Error, store.Error) != "":
		u.Reason = "the object store fails: " + cmp.Or(r.Error, store.Error)
	default:
		u.Reason = "the upload is under way"
	}
	for _, d := range store.LocalDamage {
		if d.Blocks && d.Topic == u.Topic && d.Partition == u.Partition {
			u.Reason = d.Text
		}
	}
	return u.Offset > before
}

func (u *awaitedUpload) String() string {
	if u.Offset < 0 || u.EndOffset < 0 {
		return fmt.Sprintf("%s:%d: %s", u.Topic, u.Partition, u.Reason)
	}
	return fmt.Sprintf("%s:%d, offsets %d to %d: %s", u.Topic, u.Partition, u.Offset, u.EndOffset-1, u.Reason)
}

// takeUploadStep asks the brokers to perform a step of the upload and passes each successful response to handle. It returns an
// error if a broker refuses, but not if one fails to answer.
func takeUploadStep(ctx context.Context, s *remote.Session, step string, requests map[int32]*kmsg.DescribeLogDirsRequest,
	handle func(int32, *kmsg.DescribeLogDirsResponse)) (refused error) {
	for _, req := range requests {
		req.UnknownTags.Set(adminapi.UploadTag, []byte(step))
	}
	remote.RequestEach(ctx, s, requests, func(id int32, answer kmsg.Response, err error) {
		if err != nil {
			return
		}
		resp := answer.(*kmsg.DescribeLogDirsResponse)
		if resp.ErrorCode != 0 {
			refused = fmt.Errorf("broker %d: %w", id, remote.Refusal(resp.ErrorCode, nil))
		} else if failure := adminapi.UploadFailure(resp); failure != "" {
			refused = fmt.Errorf("broker %d: %s", id, failure)
		} else {
			handle(id, resp)
		}
	})
	return refused
}

// takeUploadStepEverywhere is like takeUploadStep, but fails unless every broker in ids performs the step.
func takeUploadStepEverywhere(ctx context.Context, s *remote.Session, step string, ids []int32) error {
	requests := map[int32]*kmsg.DescribeLogDirsRequest{}
	for _, id := range ids {
		requests[id] = &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	}
	silent := slices.Clone(ids)
	err := takeUploadStep(ctx, s, step, requests, func(id int32, _ *kmsg.DescribeLogDirsResponse) {
		silent = slices.DeleteFunc(silent, func(other int32) bool { return other == id })
	})
	if err == nil && len(silent) > 0 {
		return fmt.Errorf("broker %d does not answer; see `millrace cluster status`", silent[0])
	}
	return err
}

// backUpState asks the brokers to checkpoint the share groups, then waits for a backup of the cluster state that began
// afterwards.
func backUpState(ctx context.Context, s *remote.Session, wait time.Duration) error {
	metadata, err := s.Brokers(ctx)
	if err != nil {
		return err
	}
	var ids []int32
	for _, b := range metadata.Brokers {
		ids = append(ids, b.NodeID)
	}
	err = takeUploadStepEverywhere(ctx, s, adminapi.UploadCheckpoint, ids)
	began := time.Now()
	for err == nil {
		// Request the backup in every iteration. The delay of the report can make a backup that began immediately look older
		// than this wait.
		if err = takeUploadStepEverywhere(ctx, s, adminapi.UploadState, ids); err != nil {
			break
		}
		elapsed := time.Since(began)
		status := cmp.Or(sumStores(storeReports(ctx, s, ids)), new(storeStatus))
		switch {
		case status.StateSeconds != nil && *status.StateSeconds <= elapsed.Seconds():
			return nil
		case elapsed > wait:
			err = errors.New(cmp.Or(status.Error, "the controller has not finished in time; see `millrace cluster status`"))
		default:
			err = pauseUpload(ctx)
		}
	}
	return fmt.Errorf("the cluster state is not backed up: %w", err)
}

// printUpload prints the result, and returns an error if some records were not uploaded.
func printUpload(a *base.App, r uploadResult, asJSON bool) (err error) {
	switch {
	case asJSON:
		err = a.PrintJSON(r)
	case len(r.Left) == 0 && r.StateBackedUp:
		_, err = fmt.Fprintf(a.Out, "the object store has all records of %s, and the cluster state\n",
			base.Count(int64(r.Partitions), "tiered partition"))
	default:
		for _, u := range r.Left[:min(len(r.Left), uploadLeftLinesMax)] {
			_, err = escape.Fprintf(a.Out, "not uploaded: %s\n", u.String())
		}
	}
	if !asJSON && len(r.Untiered) > 0 {
		escape.Fprintf(a.Err, "%s\n", untieredWarning(r.Untiered, "--json"))
	}
	if len(r.Left) > 0 {
		return fmt.Errorf("the object store lacks records of %d of %s", len(r.Left), base.Count(int64(r.Partitions), "tiered partition"))
	}
	return err
}
