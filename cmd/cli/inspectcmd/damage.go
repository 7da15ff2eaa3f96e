package inspectcmd

import (
	"fmt"

	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/engine/inspect"
	"millrace/internal/escape"
)

const skipDamageAdvice = "consumers stop at damaged records: restore the file from a backup, or move them to the next good offset with " +
	"`millrace group reset-offsets GROUP --topic TOPIC:PARTITION --to-offset OFFSET --execute`"

const replicaDamageAdvice = "start the node: it repairs these records from the other replicas, and `millrace cluster status` names any " +
	"that none of them has"

// damageAdvice returns the way out of damaged records in a data directory.
func damageAdvice(dir string) string {
	if offline.IsMember(dir) {
		return replicaDamageAdvice
	}
	return skipDamageAdvice
}

// reportDamage lists the damaged records of a directory, which a repair cannot bring back, and reports whether there are any.
func reportDamage(a *base.App, dir string, fs diskio.FS) (found bool, err error) {
	var shard *inspect.ShardInfo
	cannot := "cannot be repaired"
	if offline.IsMember(dir) {
		cannot = "only another copy can repair"
	}
	err = inspect.Walk(dir, fs, &inspect.Visitor{
		Shard:   func(s *inspect.ShardInfo) error { shard = s; return nil },
		Segment: func(*inspect.SegmentInfo) error { return a.Context.Err() },
		Note: func(text string) error {
			_, err := fmt.Fprintln(a.Out, "note:", escape.Text(text))
			return err
		},
		Damage: func(d *inspect.Corruption) error {
			// No consumer will stop here. An example is a torn tail, which the next start truncates.
			if d.NextGood == 0 {
				_, err := fmt.Fprintln(a.Out, "note:", escape.Text(d.Error()))
				return err
			}
			found = true
			_, err := fmt.Fprintf(a.Out, "topic %q partition %d has damage that %s: %v\n",
				shard.Topic, shard.ID.Partition, cannot, escape.Text(d.Error()))
			return err
		},
	})
	if found {
		fmt.Fprintln(a.Out, damageAdvice(dir))
	}
	return found, err
}
