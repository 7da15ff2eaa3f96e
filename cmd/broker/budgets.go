package broker

import "millrace/admin"

// budgets lists the memory budgets of the features in use. meta/config/memory.go sizes them.
func (b *Broker) budgets() []admin.Budget {
	producers := &b.dirs.Producers.Metrics
	return append([]admin.Budget{
		{Name: "requests", Limit: b.config.QueuedRequestBytesMax, Used: b.net.Metrics().InflightBytes.Load},
		{Name: "producers", Limit: b.config.Memory.Producers, Used: producers.Bytes.Load, Evictions: producers.Evicted.Load,
			Refusals: producers.Refused.Load},
	}, b.mqttBudgets()...)
}
