package admin

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"millrace/access/acl"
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
