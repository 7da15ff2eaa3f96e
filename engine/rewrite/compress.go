package rewrite

// compress does a job with Compress set. The result has the same records in the same appends as the last segment, which is plain, or has
// chunks with packed appends. If the job has a compressed segment before that, they are added to its file, so that a log has no more
// files than it would without early rolls.
func (c *compactor) compress(job *Job) (*Result, error) {
	c.job = job
	defer c.reader.close()
	defer c.output.Abandon()

	last := len(job.Segments) - 1
	plain := &job.Segments[last]
	c.output.prepare(plain.Meta.End)
	first, err := c.openCompressed()
	if err == nil {
		err = c.output.copyPrefix(plain, plain.Meta.Bytes)
	}
	if err != nil {
		return nil, err
	}

	finished, err := c.output.finish()
	if err != nil {
		return nil, err
	}
	finished.First, finished.Count = first, len(job.Segments)-first
	finished.Equal = true
	finished.Meta.LastWritten = plain.Meta.LastWritten

	c.report.Segment = finished
	if err := c.reportAndWait(); err != nil {
		return nil, err
	}
	c.output.HandedOver()
	return &Result{End: plain.Meta.End}, nil
}

// openCompressed opens the output, and returns the first of the job's segments that it replaces. A file that cannot be extended is left
// alone.
func (c *compactor) openCompressed() (first int, err error) {
	job := c.job
	last := len(job.Segments) - 1
	if last > 0 {
		if c.output.Extend(c.fs, job.Segments[0].Path, job.Shard, job.Segments[0].Meta) == nil {
			return 0, nil
		}
		c.output.Abandon()
	}

	m := job.Segments[last].Meta
	m.Generation++
	m.Uncompacted = job.Uncompacted
	m.Compressed = true
	return last, c.output.Create(c.fs, job.Dir, job.Unfinished, job.Shard, m, 0 /* bytesMax */)
}
