package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine/tailcache"
)

// Cache exports the size and hit ratio of the tail cache, which holds the newest batches.
func Cache(cache *tailcache.Cache) prometheus.Collector {
	c := &collector{}
	c.gauge("cache_bytes", "Bytes in the cache of the newest batches.", &cache.Bytes)
	c.gauge("cache_limit_bytes", "The value of millrace.cache.bytes.", function(cache.Limit))
	hits := c.describe("cache_hit_bytes_total", "Bytes of records sent from the cache.", "reader")
	misses := c.describe("cache_miss_bytes_total", "Bytes of records sent from segment files.", "reader")
	ratio := c.describe("cache_hit_ratio", "Fraction of the bytes sent since startup that came from the cache.", "reader")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for reader, t := range map[string]*tailcache.Traffic{"consumer": &cache.Consumers, "follower": &cache.Followers} {
			hit, miss := float64(t.HitBytes.Load()), float64(t.MissBytes.Load())
			out <- prometheus.MustNewConstMetric(hits, prometheus.CounterValue, hit, reader)
			out <- prometheus.MustNewConstMetric(misses, prometheus.CounterValue, miss, reader)
			out <- prometheus.MustNewConstMetric(ratio, prometheus.GaugeValue, hit/max(hit+miss, 1), reader)
		}
	})
	return c
}
