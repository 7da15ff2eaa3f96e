package cli

import (
	"fmt"

	"millrace/diskio"
	"millrace/engine/inspect"
	"millrace/internal/escape"
)

const skipDamageAdvice = "consumers stop at damaged records: restore the file from a backup, or move them to the next good offset with " +
	"`millrace group reset-offsets GROUP --topic TOPIC:PARTITION --to-offset OFFSET --execute`"

// reportDamage lists the damaged records of a directory, which a repair cannot bring back, and reports whether there are any.
func (a *App) reportDamage(dir string, fs diskio.FS) (found bool, err error) {
	var shard *inspect.ShardInfo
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
			_, err := fmt.Fprintf(a.Out, "topic %q partition %d has damage that cannot be repaired: %v\n",
				shard.Topic, shard.ID.Partition, escape.Text(d.Error()))
			return err
		},
	})
	if found {
		fmt.Fprintln(a.Out, skipDamageAdvice)
	}
	return found, err
}
