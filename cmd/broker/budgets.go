package broker

import "millrace/admin"

// budgets lists the memory budgets of the features in use. meta/config/memory.go sizes them.
func (b *Broker) budgets() []admin.Budget {
	return []admin.Budget{
		{Name: "requests", Limit: b.config.QueuedRequestBytesMax, Used: b.net.Metrics().InflightBytes.Load},
	}
}
