package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/admin/census"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/kafka/group/reset"
	"millrace/meta/cluster"
	"millrace/node/partition"
)

// A reset has two steps, so that exactly the offsets shown are committed: a GET computes them, and a POST sends them back. The POST also
// has the offsets from which they were computed, and is refused if those have changed, or if the log no longer has a new one.

// previewTimeout is how long a preview waits for the leaders of its partitions.
const previewTimeout = 15 * time.Second

// resetKinds maps the values of the query parameter "to" to kinds of reset.
var resetKinds = map[string]reset.Kind{
	"earliest": reset.Earliest, "latest": reset.Latest, "time": reset.Time, "offset": reset.Offset, "shift": reset.Shift,
}

type resetRow struct {
	Partition int32  `json:"partition"`
	Current   *int64 `json:"current"` // null if no offset is committed
	Offset    int64  `json:"offset"`
	Lag       int64  `json:"lag"`            // The lag after the reset.
	Note      string `json:"note,omitempty"` // Why Offset is not what was asked for.
}

type resetPreview struct {
	Rows           []resetRow `json:"rows"`
	Members        int        `json:"members"` // a reset is refused unless there are none
	PartitionsLeft int        `json:"partitions_left"`
	// Skipped lists the partitions that a shift leaves unchanged because the group has no committed offset in them.
	Skipped []int32 `json:"skipped"`
	TopicID string  `json:"topic_id"`
}

// resetTopic returns the topic of a reset. It requires READ on the topic, as an offset commit does.
func (v *view) resetTopic(c caller, name, id string) (*cluster.Topic, error) {
	if err := c.require(acl.Read, acl.Topic, name); err != nil {
		return nil, err
	}
	return v.topicShown(name, id)
}

func (v *view) previewReset(p *parameters) (any, error) {
	t, err := v.resetTopic(p.caller, p.text("topic"), "")
	if err != nil {
		return nil, err
	}
	numbers, left, err := partitionsOf(p, t)
	if err != nil {
		return nil, err
	}
	target := reset.Target{Kind: resetKinds[p.choice("to", "earliest", "latest", "time", "offset", "shift")]}
	low := int64(0)
	if target.Kind == reset.Shift {
		low = math.MinInt64 / 2
	}
	target.Value = p.number("value", 0, low, math.MaxInt64/2)
	needsValue := target.Kind != reset.Earliest && target.Kind != reset.Latest
	if p.fault != nil || !p.has("to") || p.has("value") != needsValue {
		return nil, refusef(http.StatusBadRequest, "give to=earliest or to=latest, or to=time, to=offset or to=shift with a value")
	}
	id := escape.ParseID(p.text("id"))
	ctx, cancel := context.WithTimeout(p.ctx, previewTimeout)
	defer cancel()
	committed := v.committedIn(ctx, id, t, numbers)
	out := resetPreview{
		Rows: []resetRow{}, Skipped: []int32{}, Members: len(v.Kafka.Groups().GroupMembers(id)), PartitionsLeft: left, TopicID: idOf(t),
	}
	for _, i := range numbers {
		row := resetRow{Partition: i, Current: committed[i]}
		if target.Check(row.Current) != nil {
			out.Skipped = append(out.Skipped, i)
			continue
		}
		if err := v.locate(ctx, &row, t, target); err != nil {
			return nil, refusef(http.StatusServiceUnavailable, "the leader of partition %d does not respond: %v", i, err)
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

// committedIn returns a group's offsets in a topic, or a share group's start offsets in the partitions numbers, which are sorted.
func (v *view) committedIn(ctx context.Context, group string, t *cluster.Topic, numbers []int32) map[int32]*int64 {
	committed := map[int32]*int64{}
	v.Kafka.Groups().GroupStore().EachOffset(group, func(topic model.TopicID, number int32, offset int64) {
		if topic == t.ID {
			committed[number] = &offset
		}
	})
	for _, q := range v.Kafka.QueuesIn(ctx, group, t.ID, numbers) {
		if census.Measured(&q) {
			committed[q.Partition] = &q.Start
		}
	}
	return committed
}

// locate asks the partition's leader for its offsets, and fills in the row's new offset, lag and note.
func (v *view) locate(ctx context.Context, row *resetRow, t *cluster.Topic, target reset.Target) error {
	position := partition.Position{Shard: model.ShardID{Topic: t.ID, Partition: row.Partition}, Epoch: -1}
	if target.Kind == reset.Time {
		position.Offset = -target.Value // A negative position is a timestamp.
	}
	at, err := partition.LocateCall.Await(ctx, v.RPC, v.RPC.Leader(position.Shard), position)
	if err != nil {
		return err
	}
	log := reset.Log{Start: at.LogStart, HighWatermark: at.HighWatermark, AtTime: at.Offset}
	move, err := target.Apply(row.Current, log)
	row.Note = target.Note(move, log)
	row.Offset, row.Lag = move.Offset, max(at.HighWatermark-move.Offset, 0)
	return err
}

// newOffsets is a reset on its way to the coordinator.
type newOffsets struct {
	Group   string // escaped
	Topic   string
	Offsets map[int32]int64
	Current map[int32]*int64 // What the preview has shown, if there was one.
}

func resetOffsets(v *view, r *request) (any, error) {
	wish, err := wanted[struct {
		ID      string           `json:"id"`
		Topic   string           `json:"topic"`
		TopicID string           `json:"topic_id"`
		Offsets map[int32]int64  `json:"offsets"`
		Current map[int32]*int64 `json:"current"`
	}](r.body)
	if err != nil {
		return nil, err
	}
	t, err := v.resetTopic(r.caller, wish.Topic, wish.TopicID)
	if err != nil {
		return nil, err
	}
	if len(wish.Offsets) == 0 {
		return nil, refusef(http.StatusBadRequest, "offsets names no partition")
	}
	for number, offset := range wish.Offsets {
		if t.Partition(number) == nil || offset < 0 {
			return nil, refusef(http.StatusBadRequest, "topic %q has no partition %d with an offset %d", t.Name, number, offset)
		}
	}
	if wish.Current != nil {
		if err := v.checkRetained(t, wish.Offsets); err != nil {
			return nil, err
		}
	}

	coordinator := v.ID
	if v.Clustered() && v.ControllerID() != cluster.NoLeader {
		coordinator = v.ControllerID()
	}
	return v.route(r.Context(), coordinator, routedChange{By: authorOf(r), Reset: &newOffsets{wish.ID, t.Name, wish.Offsets, wish.Current}})
}

// checkRetained refuses a reset to records that were deleted after its preview. A consumer would begin where its auto.offset.reset says,
// which by default is the end.
func (v *view) checkRetained(t *cluster.Topic, offsets map[int32]int64) error {
	extents := v.extents(map[string]bool{t.Name: true})[t.Name]
	for _, number := range slices.Sorted(maps.Keys(offsets)) {
		switch e, known := extents[number]; {
		case !known:
			return refusef(http.StatusServiceUnavailable, "partition %d has no leader that responds, so nothing was reset", number)
		case offsets[number] < e.Start:
			return refusef(http.StatusConflict, "partition %d now starts at offset %d, after %d, so nothing was reset: preview again",
				number, e.Start, offsets[number])
		}
	}
	return nil
}

// commitHere commits offsets from outside the group, as an admin client does. The coordinator allows that only while the group
// is empty.
func (v *view) commitHere(ctx context.Context, by author, n *newOffsets) error {
	t, err := v.topicNamed(n.Topic)
	if err != nil {
		return err
	}
	group, session := escape.ParseID(n.Group), by.session(v.Access)
	if n.Current != nil {
		if err := v.checkUnchanged(ctx, group, t, n.Current); err != nil {
			return err
		}
	}

	req := resetRequest(group, t, n.Offsets, v.Kafka.Groups().GroupStore().IsShareGroup(group))
	var detail []string
	for _, number := range slices.Sorted(maps.Keys(n.Offsets)) {
		detail = append(detail, fmt.Sprintf("%d=%d", number, n.Offsets[number]))
	}
	audit := func(note string) {
		text := fmt.Sprintf("%s %.1000s%s", t.Name, strings.Join(detail, " "), note)
		session.AuditChange(kmsg.NameForKey(req.Key()), acl.Group, group, text)
	}
	response, err := v.Kafka.DoAs(ctx, session, req)
	switch code, answered := resetCode(response); {
	case !answered:
		audit(" (not confirmed)")
		return unknownOutcome(err)
	case code == kerr.UnknownMemberID.Code || code == kerr.NonEmptyGroup.Code:
		return refusef(http.StatusConflict, "group %q has members, which would overwrite the offsets: stop them first", group)
	case code != 0:
		if altered, ok := response.(*kmsg.AlterShareGroupOffsetsResponse); ok {
			return refusalOf(code, altered.ErrorMessage)
		}
		return refusalOf(code, nil)
	}
	audit("")
	return nil
}

// checkUnchanged refuses a reset whose preview is outdated. A commit would also bring a deleted group back.
func (v *view) checkUnchanged(ctx context.Context, group string, t *cluster.Topic, shown map[int32]*int64) error {
	groups := v.Kafka.Groups()
	if _, isEmpty := groups.GroupStore().EmptySummary(group); !isEmpty && len(groups.GroupMembers(group)) == 0 {
		return refusef(http.StatusConflict, "group %q does not exist any more, so nothing was reset", group)
	}

	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	numbers := slices.Sorted(maps.Keys(shown))
	committed := v.committedIn(ctx, group, t, numbers)
	for _, number := range numbers {
		if then, now := offsetText(shown[number]), offsetText(committed[number]); then != now {
			return refusef(http.StatusConflict, "the offset in partition %d has changed from %s to %s, so nothing was reset: preview again",
				number, then, now)
		}
	}
	return nil
}

func offsetText(offset *int64) string {
	if offset == nil {
		return "none"
	}
	return fmt.Sprint(*offset)
}

func resetRequest(group string, t *cluster.Topic, offsets map[int32]int64, share bool) kmsg.Request {
	commits, starts := kmsg.OffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID}, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: t.Name}
	for _, number := range slices.Sorted(maps.Keys(offsets)) {
		commits.Partitions = append(commits.Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: number, Offset: offsets[number], LeaderEpoch: -1})
		starts.Partitions = append(starts.Partitions,
			kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: number, StartOffset: offsets[number]})
	}
	if share {
		return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{starts}}
	}
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{commits}}
}

// resetCode returns the first error in the response to a resetRequest.
func resetCode(response kmsg.Response) (code int16, answered bool) {
	switch r := response.(type) {
	case *kmsg.OffsetCommitResponse:
		for _, p := range r.Topics[0].Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		code = r.ErrorCode
		if code == 0 {
			for _, p := range r.Topics[0].Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	default:
		return 0, false
	}
	return code, true
}
