package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/mqtt"
)

const (
	queryMQTTTotals   = "admin.mqtt.totals"
	queryMQTTSessions = "admin.mqtt.sessions"

	mqttListTimeout  = 3 * time.Second // A search may scan every offline session.
	mqttTextBytesMax = 256             // For a client id or filter; the protocol allows 64 KiB.
)

// MQTTState is the response of /api/mqtt, for the whole cluster. Rates are nil until they are known.
type MQTTState struct {
	Clients         int64 `json:"clients"`
	Sessions        int64 `json:"sessions"`
	OfflineSessions int64 `json:"offline_sessions"`
	Subscriptions   int64 `json:"subscriptions"` // this and the next two leave out offline sessions
	Queued          int64 `json:"queued"`
	Lag             int64 `json:"lag"`
	SharedGroups    int64 `json:"shared_groups"`
	Retained        int64 `json:"retained"`

	OfflineSubscriptions int64 `json:"offline_subscriptions"`
	OfflineQueued        int64 `json:"offline_queued"`
	OfflineLag           int64 `json:"offline_lag"`
	OfflineLagMax        int64 `json:"offline_lag_max"`
	OfflineOvertaken     int64 `json:"offline_overtaken"` // A number of sessions.

	PublishedRate *float64 `json:"published_per_second"`
	DeliveredRate *float64 `json:"delivered_per_second"`

	Rows          []MQTTSession `json:"rows"`
	More          bool          `json:"more"`
	FiltersHidden bool          `json:"filters_hidden"`
	NodesMissing  []int32       `json:"nodes_missing"`

	nodes map[int32]mqtt.Metrics
}

// MQTTSession is a client's session or a shared group.
type MQTTSession struct {
	ID            string       `json:"id"`
	State         string       `json:"state"` // connected, offline or shared
	NodeID        int32        `json:"node_id"`
	User          string       `json:"user"`
	Address       string       `json:"address"`
	Version       string       `json:"version"`
	LastSeen      time.Time    `json:"last_seen,omitzero"`
	ExpirySeconds uint32       `json:"expiry_seconds"`
	Subscriptions int          `json:"subscriptions"`
	Filters       []MQTTFilter `json:"filters"`
	Inflight      int          `json:"inflight"`
	Queued        int          `json:"queued"`
	Lag           int64        `json:"lag"`
}

// MQTTFilter is a subscription.
type MQTTFilter struct {
	Filter string `json:"filter"`
	QoS    byte   `json:"qos"`
}

type mqttQuery struct {
	Prefix  string
	Limit   int
	Filters bool // include filters, and the shared groups that are named by them
}

type mqttListing struct {
	Rows []MQTTSession
	More bool
}

// usesMQTT reports whether this node has an MQTT listener, or a client has used MQTT on any node.
func (v *view) usesMQTT() bool {
	return len(v.Config.MQTT.Listeners) > 0 || v.Image().TopicByName([]byte(mqtt.SessionsTopic)) != nil
}

func (v *view) ownMQTTTotals(struct{}) mqtt.Metrics {
	m := v.MQTT.Metrics()
	m.Net = nil
	return m
}

func (v *view) mqttTotals(before []MQTTState, since float64) []MQTTState {
	t := MQTTState{nodes: survey(v, queryMQTTTotals, v.ownMQTTTotals, struct{}{})}
	for _, m := range t.nodes {
		t.Clients += m.Clients
		t.Subscriptions += m.Subscriptions
		t.Queued += m.Queued
		t.Lag += m.Lag
		// Only the coordinator has these, but during a handover two nodes may.
		t.Sessions, t.OfflineSessions = max(t.Sessions, m.Sessions), max(t.OfflineSessions, m.OfflineSessions)
		t.SharedGroups, t.Retained = max(t.SharedGroups, m.SharedGroups), max(t.Retained, m.Retained)
		t.OfflineSubscriptions = max(t.OfflineSubscriptions, m.Offline.Subscriptions)
		t.OfflineQueued = max(t.OfflineQueued, m.Offline.Queued)
		t.OfflineLag, t.OfflineLagMax = max(t.OfflineLag, m.Offline.Lag), max(t.OfflineLagMax, m.Offline.LagMax)
		t.OfflineOvertaken = max(t.OfflineOvertaken, m.Offline.Overtaken)
	}
	if len(before) > 0 {
		var published, delivered int64
		for id, old := range before[0].nodes { // per node, so that a node that comes back does not look like a burst
			published += max(t.nodes[id].Published-old.Published, 0)
			delivered += max(t.nodes[id].Delivered-old.Delivered, 0)
		}
		t.PublishedRate, t.DeliveredRate = rate(published, 0, since), rate(delivered, 0, since)
	}
	return []MQTTState{t}
}

// ownMQTTSessions returns nil if the event loops do not answer in time.
func (v *view) ownMQTTSessions(q mqttQuery) *mqttListing {
	if !q.Filters && strings.HasPrefix(q.Prefix, "$share/") {
		return &mqttListing{} // More would reveal which filters exist.
	}
	ctx, cancel := context.WithTimeout(context.Background(), mqttListTimeout)
	defer cancel()
	sessions, more, err := v.MQTT.Sessions(ctx, q.Prefix, q.Limit)
	if err != nil {
		return nil
	}
	return q.listing(v.ID, sessions, more)
}

func (q mqttQuery) listing(nodeID int32, sessions []mqtt.SessionInfo, more bool) *mqttListing {
	l, room := &mqttListing{More: more}, listBytesMax
	take := func(text string) string {
		if len(text) > mqttTextBytesMax {
			text = strings.ToValidUTF8(text[:mqttTextBytesMax], "") + "…"
		}
		room -= len(text)
		return text
	}
	for _, s := range sessions {
		row := MQTTSession{ID: take(s.ClientID), User: take(s.User), State: "offline", NodeID: nodeID, Address: s.Remote,
			Version: map[int]string{3: "3.1", 4: "3.1.1", 5: "5"}[s.Version], LastSeen: s.LastSeen, ExpirySeconds: s.Expiry,
			Subscriptions: s.SubscriptionCount, Filters: []MQTTFilter{}, Inflight: s.Inflight, Queued: s.Queued, Lag: s.Lag}
		switch {
		case s.Group && !q.Filters:
			continue
		case s.Group:
			row.State = "shared"
		case s.Connected:
			row.State = "connected"
		}
		for _, f := range s.Subscriptions {
			if q.Filters && room > 0 {
				row.Filters = append(row.Filters, MQTTFilter{take(f.Filter), f.QoS})
			}
		}
		l.Rows = append(l.Rows, row)
	}
	return l
}

// mqtt serves /api/mqtt. It shows filters only to callers who may read the sessions topic, because filters contain record keys.
func (v *view) mqtt(p *parameters) (any, error) {
	showFilters := p.session.Rights().Allows(acl.Read, acl.Topic, mqtt.SessionsTopic)
	q := mqttQuery{p.text("prefix"), int(p.number("limit", 100, 1, listMax)), showFilters}
	out := v.mqttBoard.look(v.mqttTotals)[0]
	out.Rows, out.NodesMissing, out.FiltersHidden = []MQTTSession{}, []int32{}, !q.Filters
	listings := surveyWithin(mqttListTimeout, v, queryMQTTSessions, v.ownMQTTSessions, q)
	for _, b := range v.Image().Brokers() {
		l := listings[b.NodeID]
		if _, counted := out.nodes[b.NodeID]; !counted || l == nil {
			out.NodesMissing = append(out.NodesMissing, b.NodeID)
		}
		if l != nil {
			out.Rows, out.More = append(out.Rows, l.Rows...), out.More || l.More
		}
	}
	slices.SortFunc(out.Rows, func(a, b MQTTSession) int {
		return cmp.Or(oneIf(a.State == "offline")-oneIf(b.State == "offline"),
			cmp.Compare(b.Lag+int64(b.Queued+b.Inflight), a.Lag+int64(a.Queued+a.Inflight)), strings.Compare(a.ID, b.ID))
	})
	if len(out.Rows) > q.Limit {
		out.Rows, out.More = out.Rows[:q.Limit], true
	}
	return out, nil
}
