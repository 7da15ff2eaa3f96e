package admin

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/mirror"
)

// MirrorStatus is the response of /api/mirror.
type MirrorStatus struct {
	mirror.Status
	// LocalClusterID and LocalBroker tell a client how to reach this cluster, which holds the copy.
	LocalClusterID string `json:"local_cluster_id"`
	LocalBroker    string `json:"local_broker"`
}

func (v *view) mirrorStatus(p *parameters) (any, error) {
	own := v.Advertised[0]
	return MirrorStatus{v.Mirror.Status(p.ctx, func(topic string) bool { return p.sees(acl.Topic, topic) }), v.Image().ClusterID,
		net.JoinHostPort(own.Host, strconv.Itoa(int(own.Port)))}, nil
}

func startMirror(v *view, r *request) (any, error) {
	wish, err := wanted[mirror.StartRequest](r.body)
	if err != nil {
		return nil, err
	}
	started, err := v.Mirror.Start(r.Context(), wish)
	if err != nil {
		return nil, refusef(http.StatusConflict, "%v", err)
	}
	addresses := fmt.Sprintf("%.1000s", strings.Join(wish.Addresses, ","))
	authorOf(r).session(v.Access).AuditChange("StartMirror", acl.Cluster, acl.ClusterName, addresses)
	return started, nil
}

func promoteMirror(v *view, r *request) (any, error) {
	wish, err := wanted[mirror.PromoteRequest](r.body)
	if err != nil {
		return nil, err
	}
	promotion, err := v.Mirror.Promote(r.Context(), wish)
	if !wish.DryRun { // audit failures too, since they may have fenced the source
		detail := fmt.Sprintf("all=%t fence=%t force=%t done=%t %.1000s",
			wish.All, wish.Fence, wish.Force, err == nil, strings.Join(wish.Topics, ","))
		authorOf(r).session(v.Access).AuditChange("PromoteMirror", acl.Cluster, acl.ClusterName, detail)
	}
	status := http.StatusConflict
	if errors.As(err, new(*mirror.CatchingUpError)) {
		status = http.StatusTooEarly
	}
	if err != nil && len(promotion.Undo) > 0 {
		return nil, refusef(status,
			"%v\nThe source stays fenced. To let its producers write again:\n  %s", err, strings.Join(promotion.Undo, "\n  "))
	}
	if err != nil {
		return nil, refusef(status, "%v", err)
	}
	return promotion, nil
}

func acknowledgeMirror(v *view, r *request) (any, error) {
	wish, err := wanted[mirror.AcknowledgeRequest](r.body)
	if err != nil {
		return nil, err
	}
	acknowledged, err := v.Mirror.Acknowledge(r.Context(), wish)
	if err != nil {
		return nil, refusef(http.StatusConflict, "%v", err)
	}
	authorOf(r).session(v.Access).AuditChange("AcknowledgeMirror", acl.Cluster, acl.ClusterName,
		fmt.Sprintf("all=%t %.1000s", wish.All, strings.Join(wish.Topics, ",")))
	return acknowledged, nil
}

// Mirror exports this node's mirroring progress, and the mirror's state as the cluster records it.
func Mirror(s *mirror.Service) prometheus.Collector {
	c := &collector{}
	fetched := c.describe("mirror_fetched_bytes_total", "Bytes of batches that this node has fetched from the mirror's source.")
	lag := c.describe("mirror_lag_records",
		"Offsets by which the source is ahead of the high watermark, summed over the partitions that this node leads.", "topic")
	behind := c.describe("mirror_behind_seconds", "Longest time since a mirror partition led by this node was caught up with the source.")
	held := c.describe("mirror_held_partitions", "Mirror partitions led by this node that cannot be copied at present.")
	synced := c.describe("mirror_sync_age_seconds",
		"On the controller, the time since topics, configs, offsets, ACLs and quotas were last copied.")
	topics := c.describe("mirror_topics", "Topics of the cluster by state: following, stopped, sealed or promoted.", "state")
	missed := c.describe("mirror_missed_records",
		"Offsets of mirror topics that the source deleted before they were copied, unless acknowledged.")
	strays := c.describe("mirror_stray_records",
		"Offsets that exist only on the source, in topics promoted within the last day, unless acknowledged.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		m := s.Metrics()
		out <- prometheus.MustNewConstMetric(fetched, prometheus.CounterValue, float64(m.FetchedBytes))
		for topic, records := range m.Lag {
			out <- prometheus.MustNewConstMetric(lag, prometheus.GaugeValue, float64(records), topic)
		}
		for state := cluster.MirrorFollowing; state <= cluster.MirrorPromoted; state++ {
			out <- prometheus.MustNewConstMetric(topics, prometheus.GaugeValue, float64(m.Topics[state]), state.String())
		}
		out <- gaugeOf(behind, m.Behind.Seconds())
		out <- gaugeOf(held, m.HeldUp)
		out <- gaugeOf(synced, m.SyncAge.Seconds())
		out <- gaugeOf(missed, m.Missed)
		out <- gaugeOf(strays, m.Strays)
	})
	return c
}
