package cli

import (
	"context"
	"fmt"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/doctor"
	"millrace/internal/escape"
	"millrace/meta/config"
)

// checkQueues looks for dead letters that cannot be written. It returns no finding if there are no share groups or they cannot
// be listed.
func checkQueues(ctx context.Context, adm *remote.Session) (found []doctor.Finding) {
	listed, _ := adm.ListGroupsByType(ctx, []string{typeShare})
	for _, name := range listed.Groups() {
		if rows, err := describeQueues(ctx, adm, name); err != nil {
			says := explainGroup(name, err).Error()
			found = append(found, doctor.Finding{Check: "queues", Level: doctor.Note, Found: "not all checked", Says: says})
		} else if f, ok := deadLetterFinding(escape.Label(name), rows); ok {
			found = append(found, f)
		}
	}
	if len(found) == 0 && len(listed) > 0 {
		summary := base.Count(int64(len(listed)), "share group") + ", no dead letter waits"
		found = append(found, doctor.Finding{Check: "queues", Level: doctor.OK, Found: summary})
	}
	return found
}

// deadLetterFinding returns a warning about the group's dead letters that cannot be written. Those that are merely in flight do
// not count.
func deadLetterFinding(name string, rows []groupLagRow) (f doctor.Finding, ok bool) {
	waiting := int64(0)
	for _, r := range rows {
		if q := r.Queue; q != nil && q.DeadLetters > 0 && q.Problem != "" {
			waiting, f.Says = waiting+q.DeadLetters, q.Problem
		}
	}
	f.Check, f.Level, f.Found = "queues", doctor.Warning, fmt.Sprintf("group %s has %s waiting", name, base.Count(waiting, "dead letter"))
	f.Repair = fmt.Sprintf("give the topic %s=true and a name that begins with %s, or change the group's %s",
		config.TakesDeadLetters, config.DeadLetterPrefix, config.DeadLetterTopic)
	return f, waiting > 0
}
