package config

// Fit returns bytes, or the memory limit divided by part if that is less. It sizes the buffers and caches that cost only speed when
// they are small, and so need no setting. Their parts must fit into what the budgets leave.
func (m Memory) Fit(bytes, part int64) int64 {
	if m.Limit == 0 {
		return bytes
	}
	return min(bytes, max(m.Limit, memoryLimitMin)/part)
}
