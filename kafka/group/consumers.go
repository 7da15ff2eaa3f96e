package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

// consumerGroup adapts a consumer-protocol group (KIP-848) to the coordinator. Its rules are in package consumer.
type consumerGroup struct {
	*consumer.Group
	managed
}

func consumerKind() kind {
	return kind{
		name: typeConsumer, change: kindConsumer, states: consumer.Phases(),
		parse:    parserOf(consumer.ParseChange),
		newState: func() durable { return durableOf[consumer.Change, *consumer.State]{&consumer.State{}} },
		end:      consumer.DeleteGroup{},
		empty:    func(epoch int32) []step { return stepsOf(consumer.EmptyState(epoch).Changes()) },
		load:     (*Coordinator).loadConsumer,
	}
}

func (c *Coordinator) consumer(id string) *consumerGroup { return groupAs[*consumerGroup](c, id) }

func (c *Coordinator) consumerOptions(id string) consumer.Options {
	resolve := func(regexes []string) map[string][]string {
		c.o.Resolve(id, regexes)
		return nil
	}
	return consumer.Options{Config: c.o.ConsumerConfig(id), Topics: c.o.Topics, Resolve: resolve, NewID: c.o.NewID}
}

// Resolved delivers the topics that a group's regular expressions match. givenUp is the number of expressions that took too
// long to evaluate; they are counted as refusals.
func (c *Coordinator) Resolved(now Now, group string, found map[string][]string, givenUp int) {
	c.now = now
	defer c.contain(group, nil)
	c.metrics.Refused += int64(givenUp)
	if g := c.consumer(group); g != nil {
		c.conclude(g, g.Resolved(c.rulesTime(), found), "")
	}
}

func (c *Coordinator) loadConsumer(id string, steps []step) {
	state := &consumer.State{}
	replay(state, steps)
	g := newConsumer(consumer.New(id, c.consumerOptions(id), state, c.rulesTime()))
	c.addConsumer(g)
	g.target = state.TargetEpoch()
	c.arm(g)
}

func newConsumer(rules *consumer.Group) *consumerGroup {
	return &consumerGroup{Group: rules, managed: newManaged(rules.ID(), kindConsumer)}
}

func (c *Coordinator) addConsumer(g *consumerGroup) {
	c.groups[g.ID()] = g
	for _, member := range g.State().MemberIDs() {
		c.measure(g, member)
	}
}

// measure updates the size that a member counts against the coordinator's limits.
func (c *Coordinator) measure(g *consumerGroup, member string) {
	m, ok := g.State().Member(member)
	if !ok {
		g.unmeasure(c, member)
		return
	}
	size := len(m.MemberID) + len(m.InstanceID) + len(m.RackID) + len(m.ClientID) + len(m.ClientHost) + len(m.Regex)
	for _, topic := range m.Topics {
		size += len(topic)
	}
	if m.Classic != nil {
		for i := range m.Classic.Protocols {
			size += len(m.Classic.Protocols[i].Name) + len(m.Classic.Protocols[i].Metadata)
		}
	}
	g.setSize(c, member, size)
}

// arm sets a group's timer to its next deadline.
func (c *Coordinator) arm(g *consumerGroup) {
	at, ok := g.Deadline()
	g.wakeAt(c, at, ok, func() {
		o := g.Expire(c.rulesTime())
		c.metrics.MembersExpired += int64(len(o.Removed))
		c.conclude(g, o, "")
	})
}

// conclude records the outcome of an operation and returns the group's change tracker, which is a new one if the group was
// downgraded to classic. heard is the member that sent the request, or empty.
func (c *Coordinator) conclude(g *consumerGroup, o consumer.Outcome, heard string) *written {
	if o.Classic != nil {
		return c.downgrade(g, o)
	}
	for _, member := range o.Removed {
		g.unmeasure(c, member)
	}
	if heard != "" {
		c.measure(g, heard)
	}
	g.record(c, stepsOf(o.Changes), g.State().TargetEpoch())
	c.arm(g)
	return &g.written
}

// ConsumerHeartbeat answers a ConsumerGroupHeartbeat request once its changes are durable.
func (c *Coordinator) ConsumerHeartbeat(now Now, req *kmsg.ConsumerGroupHeartbeatRequest, client Client, reply Reply) {
	c.now = now
	reply = once(reply)
	refuse := func(err error) {
		r := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		r.ErrorCode, r.ErrorMessage = errorFields(err)
		reply(r)
	}
	defer c.contain(req.Group, func() { refuse(notCoordinator()) })
	if err := consumer.CheckHeartbeat(req, c.o.ConsumerConfig(req.Group)); err != nil {
		refuse(err)
		return
	}
	g, err := c.consumerFor(req, client)
	if err != nil {
		refuse(err)
		return
	}
	resp, o, err := g.Heartbeat(c.rulesTime(), consumer.Client(client), req)
	if err != nil {
		refuse(err)
		return
	}
	if old := c.group(g.ID()); old != g {
		if classic, ok := old.(*classic); ok {
			c.dissolve(classic)
		} else if old != nil {
			c.vacate(old)
		}
		c.addConsumer(g)
	}
	w := c.conclude(g, o, *resp.MemberID)
	c.whenGroupApplied(w, func() { reply(resp) }, func() { refuse(notCoordinator()) })
}

// consumerFor returns the group that a heartbeat is for. Only a joining member can create a group. A new group is not in
// c.groups yet: the caller puts it there, in place of any other group with that ID, once it has accepted the heartbeat.
func (c *Coordinator) consumerFor(req *kmsg.ConsumerGroupHeartbeatRequest, client Client) (*consumerGroup, error) {
	g, joins := c.consumer(req.Group), req.MemberEpoch == 0
	if g == nil && !joins {
		return nil, c.notFound(req.Group, typeConsumer)
	}
	if err := c.admit(applicant{req.Group, client}, joins, g.growth(req)); err != nil || g != nil {
		return g, err
	}
	options := c.consumerOptions(req.Group)
	if old := c.group(req.Group); old == nil || old.yields() {
		return newConsumer(consumer.New(req.Group, options, nil, c.rulesTime())), nil
	}
	old := c.classic(req.Group)
	if old == nil || old.protocolType != consumer.ProtocolType || !options.Config.CanUpgrade(len(old.members)) {
		return nil, c.occupied(req.Group, typeConsumer)
	}
	rules, err := consumer.FromClassic(req.Group, options, old.described(), c.rulesTime())
	if err != nil {
		return nil, err
	}
	return newConsumer(rules), nil
}

// growth returns what a heartbeat's subscription adds to g, which may be nil.
func (g *consumerGroup) growth(req *kmsg.ConsumerGroupHeartbeatRequest) usage {
	had := 0
	if g != nil {
		had = g.sizes[req.MemberID]
	}
	if req.MemberEpoch < 0 || had == 0 && req.MemberEpoch > 0 {
		return usage{} // It leaves, or the rules will refuse it.
	}
	size := len(req.MemberID) + len(text(req.InstanceID)) + len(text(req.RackID)) + len(text(req.SubscribedTopicRegex))
	for _, topic := range req.SubscribedTopicNames {
		size += len(topic)
	}
	return usage{live: memberGrowth(had, size)}
}

// ConsumerDescribe fills in a group of a ConsumerGroupDescribe response.
func (c *Coordinator) ConsumerDescribe(id string) (out kmsg.ConsumerGroupDescribeResponseGroup) {
	out = kmsg.NewConsumerGroupDescribeResponseGroup()
	out.Group = id
	defer c.contain(id, func() { out.ErrorCode = kerr.NotCoordinator.Code })
	switch g := c.consumer(id); {
	case g != nil:
		return g.Describe()
	case id == "":
		out.ErrorCode = kerr.InvalidGroupID.Code
	default:
		out.ErrorCode, out.ErrorMessage = errorFields(c.notFound(id, typeConsumer))
	}
	return out
}

func (g *consumerGroup) summary() Summary {
	return Summary{g.ID(), typeConsumer, g.Phase(), g.MemberCount()}
}

func (g *consumerGroup) protocolName() string { return consumer.ProtocolType }

func (g *consumerGroup) memberViews() (list []Member) {
	for _, m := range g.Describe().Members {
		out := Member{ID: m.MemberID, InstanceID: text(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost}
		for _, t := range m.Assignment.TopicPartitions {
			out.Assigned = append(out.Assigned, Assigned{t.Topic, t.Partitions})
		}
		list = append(list, out)
	}
	return list
}

func (g *consumerGroup) topicsChanged(*Coordinator) { g.TopicsChanged() }

func (g *consumerGroup) configsChanged(c *Coordinator) { g.SetConfig(c.o.ConsumerConfig(g.ID())) }

func (g *consumerGroup) reads() (func(string) bool, error) { return g.State().Subscribed, nil }
