package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/node/tier"
)

// Tier exports tiered storage. The gauges cover the partitions that this node leads.
func Tier(service *tier.Service) prometheus.Collector {
	c, m := &collector{}, &service.Metrics
	c.counter("tier_uploaded_bytes_total", "Bytes of the objects that were uploaded and committed.", &m.UploadedBytes)
	c.counter("tier_uploaded_objects_total", "Objects that were uploaded and committed.", &m.UploadedObjects)
	c.counter("tier_upload_errors_total", "Upload attempts that failed.", &m.UploadErrors)
	c.counter("tier_read_bytes_total", "Bytes read from objects.", &m.ReadBytes)
	c.counter("tier_read_errors_total", "Reads from the object store that failed or found damage.", &m.ReadErrors)
	c.counter("tier_deleted_objects_total", "Objects that were deleted.", &m.DeletedObjects)
	c.counter("tier_evicted_bytes_total", "Bytes of uploaded segments that local retention deleted.", &m.EvictedBytes)
	gauges := map[*prometheus.Desc]func(*tier.Summary) int64{}
	gauge := func(name, help string, read func(*tier.Summary) int64) { gauges[c.describe(name, help)] = read }
	gauge("tier_pending_bytes", "Bytes of tiered partitions that are not uploaded.", func(s *tier.Summary) int64 { return s.PendingBytes })
	gauge("tier_pending_seconds", "How long the oldest records have waited for their upload.", func(s *tier.Summary) int64 {
		if s.PendingSince.IsZero() {
			return 0
		}
		return int64(time.Since(s.PendingSince).Seconds())
	})
	gauge("tier_failing_partitions", "Partitions whose last upload failed, or whose objects cannot be verified for an eviction.",
		func(s *tier.Summary) int64 { return int64(s.Failing) })
	gauge("tier_waiting_partitions", "Partitions that are not served until they have caught up with the object store.",
		func(s *tier.Summary) int64 { return int64(s.Waiting) })
	gauge("tier_remote_bytes", "Bytes of records in the object store, before compression.",
		func(s *tier.Summary) int64 { return s.RemoteBytes })
	gauge("tier_object_bytes", "Bytes of the objects in the object store.", func(s *tier.Summary) int64 { return s.ObjectBytes })
	gauge("tier_cache_bytes", "Memory that caches object store reads.", func(s *tier.Summary) int64 { return s.CacheBytes })
	gauge("tier_receipt_bytes", "Memory of the receipts for uploads, which counts toward millrace.tier.cache.bytes.",
		func(s *tier.Summary) int64 { return s.ReceiptBytes })
	gauge("tier_cache_waiting", "Reads from the object store waiting for room in millrace.tier.cache.bytes.",
		func(s *tier.Summary) int64 { return int64(s.CacheWaiting) })
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		s := service.Summary()
		for d, read := range gauges {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(read(&s)))
		}
	})
	return c
}
