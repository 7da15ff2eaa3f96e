package cli

import (
	"context"
	"io"

	"millrace/admin/recordjson"
	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

// printRecords calls run with a progress display, and flushes the output afterwards.
func printRecords(ctx context.Context, a *base.App, c *consumption, f *consumeFlags, run func(context.Context) error) error {
	if f.follow && !f.quiet {
		f.noteHeldBack(a.Err)
	}

	// Show no progress line if the records themselves go to the terminal.
	c.progress = base.StartProgress(a.Err, "consumed", a.Terminal && !a.OutTerminal && !f.quiet)
	err := run(ctx)
	if flushErr := c.out.Flush(); err == nil {
		err = flushErr
	}
	c.progress.Finish(a.Terminal && !a.OutTerminal && !f.quiet)
	c.unread.report(a.Err)

	counted := f.count > 0 && c.left == 0
	if err == nil && !f.follow && !counted {
		f.noteHeldBack(a.Err)
		err = f.provisional.shortfall()
	}
	return err
}

// writeLine returns a function that prints payloads unchanged, except that it escapes control characters for a terminal.
func (c *consumption) writeLine(separator string, terminal bool) func(decodedRecord) error {
	write := c.out.Write
	if terminal {
		write = func(b []byte) (int, error) { return c.out.WriteString(escape.Text(string(b))) }
	}
	return func(r decodedRecord) error {
		if separator != "" {
			write(c.decoder.text(r.Record, r.key, r.Key))
			c.out.WriteString(separator)
		}
		write(c.decoder.text(r.Record, r.value, r.Value))
		return c.out.WriteByte('\n') // bufio.Writer also returns the errors of earlier writes here.
	}
}

func (c *consumption) writeJSON(terminal bool) func(decodedRecord) error {
	var out io.Writer = c.out
	if terminal {
		out = escape.JSON(c.out)
	}

	var line []byte
	return func(r decodedRecord) (err error) {
		j := recordjson.New(r.Record)
		j.DeliveryCount = r.DeliveryCount()
		j.SetDecoded(r.key, r.value)
		if line, err = j.AppendLine(line[:0]); err == nil {
			_, err = out.Write(line)
		}
		return err
	}
}
