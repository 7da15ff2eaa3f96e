package admin

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"millrace/access/acl"
	"millrace/access/certs"
	"millrace/admin/census"
	"millrace/admin/schemas"
	"millrace/engine"
	"millrace/internal/escape"
	"millrace/kafka"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mirror"
	"millrace/mqtt"
	"millrace/netio"
	"millrace/node"
	"millrace/node/capacity"
	"millrace/node/datadir"
	"millrace/node/work"
	"millrace/perf"
	"millrace/perf/forecast"
)

// Source holds the parts of a running broker that the page and the API read. All of them may be read at any time.
type Source struct {
	*node.Node
	Kafka   *kafka.Server
	MQTT    *mqtt.Server
	Mirror  *mirror.Service
	Net     *netio.Metrics
	TLS     *certs.Server // The endpoint's certificates, with dynamic configs applied; nil for plain HTTP.
	Pool    *perf.Pool
	Schemas *schemas.Registry // nil without a schema registry
	Healthy func() error      // Returns the broker's fault, or nil.
	Version string
	Started time.Time
}

// view answers API requests from a Source, and caches the rows that are costly to collect.
type view struct {
	Source
	history      history
	clusterBoard board[clusterState]
	topicBoard   board[TopicRow]
	groupBoard   board[GroupRow]
	clientBoard  board[clientRates]
	mqttBoard    board[MQTTState]
	windows      windows

	trafficBoards    [len(trafficDivisions)]board[nodeTraffic]
	transactionBoard board[transactionState]
	corruptionBoard  board[census.Corruption]
	spaceBoard       board[*forecast.Cluster]
}

// engine sums a metric over the stores of all data directories.
func (v *view) engine(figure func(*engine.Metrics) int64) (sum int64) {
	for _, s := range v.Dirs.Stores() {
		sum += figure(s.Metrics())
	}
	return sum
}

// limit sums a limit over the stores of all data directories.
func (v *view) limit(of func(engine.Limits) int64) (sum int64) {
	for _, s := range v.Dirs.Stores() {
		sum += of(s.Limits())
	}
	return sum
}

// Gauge is the current use of a limited resource.
type Gauge struct {
	Name  string `json:"name"`            // Programs select by it, so it never changes.
	Label string `json:"label,omitempty"` // What the page shows, if that differs from Name.
	Value int64  `json:"value"`
	Limit int64  `json:"limit"` // 0 if there is no limit.
	Bytes bool   `json:"bytes"`
}

// Overview is the response of /api/overview.
type Overview struct {
	ClusterID     string         `json:"cluster_id"`
	NodeID        int32          `json:"node_id"`
	Version       string         `json:"version"`
	Started       time.Time      `json:"started"`
	Now           time.Time      `json:"now"`
	Health        string         `json:"health"`         // Empty if the broker is healthy.
	Write         bool           `json:"write"`          // millrace.admin.write
	MQTT          bool           `json:"mqtt,omitempty"` // the cluster serves MQTT
	Topics        int            `json:"topics"`
	Partitions    int            `json:"partitions"`
	Groups        int            `json:"groups"`
	Connections   int64          `json:"connections"`
	DamagedShards int64          `json:"damaged_shards"`
	Brokers       []Registered   `json:"brokers"`
	Listeners     []Listener     `json:"listeners"`
	Disks         []datadir.Disk `json:"disks"`
	Bounded       []Gauge        `json:"bounded"` // Limited resources and their use.

	// Limited is set if the user may not describe the cluster. Health and the fields from Connections on are then empty.
	Limited bool `json:"limited,omitempty"`
}

// Listener is what a client needs to connect through one of this node's listeners.
type Listener struct {
	Name             string `json:"name"`
	SecurityProtocol string `json:"security_protocol"`
	BootstrapServers string `json:"bootstrap_servers"` // The addresses that the running brokers advertise, separated by commas.
}

// Registered is a broker of the cluster.
type Registered struct {
	NodeID     int32     `json:"node_id"`
	Rack       string    `json:"rack"`
	Endpoints  []string  `json:"endpoints"`
	Registered time.Time `json:"registered"`
}

func (v *view) overview(p *parameters) (any, error) {
	image := v.Cluster.Image()
	groups, _ := v.Kafka.Groups().GroupStore().Sizes()
	out := Overview{
		ClusterID: image.ClusterID, NodeID: v.Config.NodeID, Version: v.Version,
		Started: v.Started, Now: time.Now(), Write: v.Config.AdminWrite,
		Topics: image.TopicCount(), Partitions: image.PartitionCount(), Groups: groups, MQTT: v.usesMQTT(),
		Brokers: []Registered{}, Listeners: []Listener{}, Disks: []datadir.Disk{}, Bounded: []Gauge{},
		Limited: !p.sees(acl.Cluster, acl.ClusterName),
	}
	if p.session.Restricted() {
		rows := visible(p.caller, acl.Group, v.groupRows(), groupID)
		unwatched, _, _ := v.unwatched(p.caller, rows, "", 0)
		out.Topics, out.Partitions, out.Groups = 0, 0, len(rows)+unwatched
		for t := range image.Topics {
			if p.sees(acl.Topic, t.Name) {
				out.Topics++
				out.Partitions += len(t.Partitions)
			}
		}
	}
	if !out.Limited {
		v.describeBroker(&out)
	}
	return out, nil
}

func (v *view) describeBroker(out *Overview) {
	out.Connections, out.Disks = v.Net.ConnectionsOpen.Load(), v.Dirs.Disks()
	out.DamagedShards = v.engine(func(m *engine.Metrics) int64 { return m.QuarantinedShards.Load() })
	unwritten := v.engine(func(m *engine.Metrics) int64 { return m.GatheredBytes.Load() })
	segments := v.engine(func(m *engine.Metrics) int64 { return m.SegmentsOpen.Load() })
	out.Bounded = []Gauge{
		{Name: "connections", Value: v.Net.ConnectionsOpen.Load(), Limit: v.Net.ConnectionsMax.Load()},
		{Name: "bytes of requests in flight", Value: v.Net.BudgetBytes(), Limit: v.Config.QueuedRequestBytesMax, Bytes: true},
		{Name: "fetch sessions", Value: int64(v.Kafka.SessionCount()), Limit: int64(v.Kafka.SessionCapacity())},
		{Name: "bytes of replies that wait", Label: "bytes waiting to be sent", Value: v.Net.OutboundBytes.Load(), Bytes: true},
		{Name: "bytes that wait for the disk", Label: "bytes waiting to be written", Value: unwritten, Bytes: true,
			Limit: v.limit(func(l engine.Limits) int64 { return l.GatheredBytes })},
		{Name: "segment files open", Value: segments, Limit: v.limit(func(l engine.Limits) int64 { return l.SegmentsOpen })},
		{Name: "pooled buffers in use", Value: v.Pool.Leased(), Bytes: true},
	}
	for i := range out.Disks {
		out.Disks[i].Directory = escape.ID(out.Disks[i].Directory)
	}
	for _, w := range v.Work.Loads() {
		out.Bounded = append(out.Bounded, Gauge{
			Name: w.Kind + " workers", Label: workersLabel(w.Kind), Value: int64(w.Running + w.Waiting), Limit: int64(w.Max),
		})
	}
	if err := v.Healthy(); err != nil {
		out.Health = err.Error()
	}
	for _, b := range v.Image().Brokers() {
		row := Registered{NodeID: b.NodeID, Rack: b.Rack, Registered: b.Registered, Endpoints: []string{}}
		for _, e := range b.Endpoints {
			row.Endpoints = append(row.Endpoints, e.Listener+"://"+net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
		}
		out.Brokers = append(out.Brokers, row)
	}
	for _, l := range v.Config.Listeners {
		var addresses []string
		for _, e := range v.Endpoints(v.Image(), l.Name) {
			addresses = append(addresses, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
		}
		if addresses != nil {
			out.Listeners = append(out.Listeners, Listener{l.Name, l.Protocol, strings.Join(addresses, ",")})
		}
	}
}

// workersLabel returns the name under which the page shows a class of workers. kind is the class's label in metrics.
func workersLabel(kind string) string {
	jobs := map[string]string{
		work.Ordinary.String():  "ordinary requests",
		work.Large.String():     "large requests",
		work.Busy.String():      "large appends and compression",
		work.Replies.String():   "large fetch responses",
		work.Wide.String():      "metadata of all topics",
		work.Urgent.String():    "commits and heartbeats",
		work.Expanding.String(): "highly compressed batches",
		work.Replay.String():    "history for consumers",
	}
	return "workers for " + cmp.Or(jobs[kind], kind)
}

// TopicRow is a topic in /api/topics. Rates are nil until they are known.
type TopicRow struct {
	Name       string   `json:"name"`
	ID         string   `json:"id"`
	Partitions int      `json:"partitions"`
	Bytes      int64    `json:"bytes"`   // On disk, counting one replica of each partition.
	Offsets    int64    `json:"offsets"` // From log start to high watermark; the number of records unless compacted.
	InRate     *float64 `json:"records_in_per_second"`
	GrowthRate *float64 `json:"bytes_growth_per_second"`
	Unknown    int      `json:"partitions_unknown"` // Partitions missing from the sums.

	ReplicationFactor int     `json:"replication_factor"` // The lowest among its partitions.
	CleanupPolicy     *string `json:"cleanup_policy"`     // nil if the user may not describe the topic's configs.

	Condition   string `json:"condition"` // The worst among its partitions; empty if all are healthy.
	InCondition int    `json:"partitions_in_condition"`

	Space *TopicSpace `json:"space,omitempty"` // nil if no node with a replica has reported it.

	sum topicSum
}

func (v *view) topicRows() []TopicRow {
	corruption := v.corruption()
	return v.topicBoard.look(func(before []TopicRow, since float64) []TopicRow {
		old := make(map[string]*TopicRow, len(before))
		for i := range before {
			old[before[i].ID] = &before[i]
		}
		var rows []TopicRow
		var space *forecast.Cluster
		var asking sync.WaitGroup
		asking.Go(func() { space = v.surveySpace(capacity.Detail{Topics: true}) })
		leaders := survey(v, queryTopics, v.ledTopics, struct{}{})
		asking.Wait()
		image := v.Image()
		for t := range image.Topics {
			sum := v.ownSum(t, func(leader int32) bool { return leaders[leader] == nil })
			for _, led := range leaders {
				sum.add(led[t.Name])
			}
			row := TopicRow{Name: t.Name, ID: idOf(t), Partitions: len(t.Partitions),
				Bytes: sum.Bytes, Offsets: sum.Offsets, Unknown: max(len(t.Partitions)-sum.Partitions, 0), sum: sum}
			row.ReplicationFactor, row.CleanupPolicy = replicationFactor(t), cleanupPolicy(v.Settings().Topic(t.Configs))
			row.Condition, row.InCondition = census.WorstCondition(t, image.MinISR(t), corruption)
			row.Space = topicSpace(space, t)
			// Give no rate if the set of missing partitions changed, since one that comes back would look like a burst.
			if o := old[row.ID]; o != nil && o.sum.missing(o.Partitions) == sum.missing(row.Partitions) {
				row.InRate, row.GrowthRate = rate(sum.Ends, o.sum.Ends, since), rate(row.Bytes, o.Bytes, since)
			}
			rows = append(rows, row)
		}
		return rows
	})
}

func replicationFactor(t *cluster.Topic) (lowest int) {
	for i := range t.Partitions {
		if n := t.Partitions[i].ReplicationFactor(); i == 0 || n < lowest {
			lowest = n
		}
	}
	return lowest
}

func cleanupPolicy(settings *config.Topic) *string {
	var policies []string
	if settings.CleanupCompact {
		policies = append(policies, "compact")
	}
	if settings.CleanupDelete {
		policies = append(policies, "delete")
	}
	return new(strings.Join(policies, ","))
}

func (v *view) topics(p *parameters) (any, error) {
	order := p.choice("sort", append([]string{"name", "rate", "size", "offsets", "condition"}, forecast.TopicOrders...)...)
	name := func(t *TopicRow) string { return t.Name }
	l := listed(p, visible(p.caller, acl.Topic, v.topicRows(), name), name, func(a, b *TopicRow) int {
		switch order {
		case "rate":
			return byRate(a.InRate, b.InRate)
		case "size":
			return cmp.Compare(b.Bytes, a.Bytes)
		case "offsets":
			return cmp.Compare(b.Offsets, a.Offsets)
		case "condition":
			return cmp.Compare(census.Severity(b.Condition), census.Severity(a.Condition))
		case "name":
			return strings.Compare(a.Name, b.Name)
		}
		return forecast.CompareTopics(order, a.Space.figures(), b.Space.figures())
	})
	for i := range l.Rows {
		if !p.session.Rights().Allows(acl.DescribeConfigs, acl.Topic, l.Rows[i].Name) {
			l.Rows[i].CleanupPolicy = nil
		}
	}
	return l, nil
}

type topicDetail struct {
	TopicRow
	Created time.Time      `json:"created"`
	Configs [][2]string    `json:"configs"` // set on the topic itself
	Rows    []partitionRow `json:"rows"`
	Denied  []string       `json:"denied,omitempty"`
}

func (v *view) topicNamed(name string) (*cluster.Topic, error) {
	t := v.Cluster.Image().TopicByName([]byte(name))
	if t == nil {
		return nil, refusef(http.StatusNotFound, "there is no topic %q", name)
	}
	return t, nil
}

// topicShown is topicNamed for a caller that may give the id of the topic that it has seen.
func (v *view) topicShown(name, id string) (*cluster.Topic, error) {
	t, err := v.topicNamed(name)
	if err == nil && id != "" && id != idOf(t) {
		return nil, refusef(http.StatusConflict, "topic %q was deleted and created again, so what was shown of it is gone", name)
	}
	return t, err
}

func idOf(t *cluster.Topic) string { return base64.RawURLEncoding.EncodeToString(t.ID[:]) }

func (v *view) topic(p *parameters) (any, error) {
	t, err := v.topicNamed(p.text("name"))
	if err != nil {
		return nil, err
	}
	out := topicDetail{TopicRow: TopicRow{Name: t.Name, Partitions: len(t.Partitions)}, Created: t.Created, Configs: [][2]string{}}
	out.ID = idOf(t) // The cached rows lack a topic that has just been created.
	for _, row := range v.topicRows() {
		if row.ID == out.ID {
			out.TopicRow = row
		}
	}
	out.Denied = p.denied(acl.Topic, t.Name, acl.Read, acl.Write, acl.Alter, acl.Delete, acl.DescribeConfigs, acl.AlterConfigs)
	if p.session.Rights().Allows(acl.DescribeConfigs, acl.Topic, t.Name) {
		for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
			out.Configs = append(out.Configs, [2]string{name, t.Configs[name]})
		}
	} else {
		out.CleanupPolicy = nil
	}
	from, limit := p.number("from", 0, 0, 1<<31-1), p.number("limit", 200, 1, listMax)
	out.Rows = v.partitionRows(t, from, from+limit)
	return out, nil
}
