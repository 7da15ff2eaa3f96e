package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/search"
	"millrace/cmd/cli/base"
)

// searchFlags select the records that consume prints.
type searchFlags struct {
	text, where string
	ignoreCase  bool

	query *search.Query // Set by open; nil if all records are printed.
}

func (f *searchFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.text, "search", "", "print only records with this `TEXT` in their key, value or headers")
	cmd.Flags().StringVar(&f.where, "where", "", "print only records whose JSON value satisfies a `COMPARISON`, such as '.city == \"Oslo\"'")
	cmd.Flags().BoolVarP(&f.ignoreCase, "ignore-case", "i", false, "ignore letter case in --search and --where")
}

func (f *searchFlags) open(a *base.App, cmd *cobra.Command) (err error) {
	if err := base.RefuseEmpty(cmd, "search", "where"); err != nil {
		return err
	}
	searches := f.text != "" || f.where != ""
	switch {
	case !searches && f.ignoreCase:
		return base.Usagef("--ignore-case needs --search or --where")
	case !searches:
		return nil
	case cmd.Flags().Changed("group") || cmd.Flags().Changed("share"):
		return base.Usagef("--search and --where cannot be given with --group or --share: the group would lose the records that do not match")
	}

	if _, err := search.New("", f.text, false); err == nil && f.text != "" {
		fmt.Fprintln(a.Err, "warning: --search looks for this as text; --where compares a field")
	}
	f.query, err = search.New(f.text, f.where, f.ignoreCase)
	if err != nil {
		return base.Usagef("--where: %w", err)
	}
	return nil
}

// selects reports whether a record is to be printed.
func (c *consumption) selects(r decodedRecord) bool {
	q := c.query
	if q == nil {
		return true
	}

	c.decoder.warnOfFailure(r.Record, r.value, "searched")
	inHeader := func(h kgo.RecordHeader) bool { return q.In([]byte(h.Key)) || q.In(h.Value) }
	hasText := q.In(r.Key) || q.In(r.key.Text()) || slices.ContainsFunc(r.Headers, inHeader)
	matches, unread := r.value.Match(q, r.Value, hasText)
	if unread || (!matches && r.key.Failure() != nil) {
		c.unread.add(r.Record)
	}
	return matches
}

// unreadRecords counts the records that a search has left out without being able to read them.
type unreadRecords struct {
	count int64
	first string
}

func (u *unreadRecords) add(r *kgo.Record) {
	if u.count == 0 {
		u.first = fmt.Sprintf("partition %d offset %d", r.Partition, r.Offset)
	}
	u.count++
}

func (u *unreadRecords) report(w io.Writer) {
	if u.count > 0 {
		fmt.Fprintf(w, "warning: the search left out %s that it could not read, the first at %s: --where needs JSON, "+
			"and binary values need --schema-registry or --value-format\n", base.Count(u.count, "record"), u.first)
	}
}
