package broker

import "millrace/admin/metrics"

// budgets lists the memory budgets of the features in use. meta/config/memory.go sizes them.
func (b *Broker) budgets() []metrics.Budget {
	producers, transactions := &b.dirs.Producers.Metrics, &b.kafka.Groups().TransactionBudget
	groups := b.kafka.Groups().GroupBudget()
	return append([]metrics.Budget{
		{Name: "requests", Limit: fixed(b.config.QueuedRequestBytesMax), Used: b.net.Metrics().BudgetBytes},
		{Name: "producers", Limit: fixed(b.config.Memory.Producers), Used: producers.Bytes.Load, Evictions: producers.Evicted.Load,
			Refusals: producers.Refused.Load},
		{Name: "groups", Limit: fixed(b.config.Memory.Groups), Used: groups.Used, Evictions: groups.Evictions.Load,
			Refusals: groups.Refusals.Load},
		{Name: "transactions", Limit: fixed(transactions.Bytes), Used: b.groups.TransactionBytes, Evictions: transactions.Evicted.Load,
			Refusals: transactions.Refused.Load},
		{Name: "partitions", Limit: b.node.PartitionLimit, Refusals: b.node.PartitionBudget.Refusals.Load,
			Used: func() int64 { return b.node.Image().Footprint().On(b.node.ID) }},
	}, append(b.compressionBudget(), b.mqttBudgets()...)...)
}

func (b *Broker) compressionBudget() []metrics.Budget {
	if !b.node.Clustered() || !b.config.Cluster.CompressReplication {
		return nil
	}
	m := &b.node.Replication.Metrics.Compression
	return []metrics.Budget{{Name: "compression", Limit: fixed(b.config.Memory.Compression), Used: m.MemoryBytes.Load,
		Refusals: m.Refusals.Load}}
}

func fixed(limit int64) func() int64 { return func() int64 { return limit } }
