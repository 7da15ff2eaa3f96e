package coordinator

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"runtime/debug"
	"time"

	"millrace/internal/logs"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/share"
	"millrace/kafka/group/streams"
	"millrace/kafka/txn"
	"millrace/meta/config"
)

func (s *Service) groupOptions(topics *groupTopics) group.Options {
	o := s.node.Config
	return group.Options{
		SessionTimeoutMin: o.GroupSessionMin, SessionTimeoutMax: o.GroupSessionMax, InitialDelay: o.GroupInitialDelay,
		MembersMax: o.GroupMembersMax, OffsetMetadataMax: o.OffsetMetadataMax,
		OffsetsRetention: o.OffsetsRetention, OffsetsCheck: o.OffsetsCheck, NewID: newMemberID,
		Topics: topics, Resolve: s.regexes.resolve, ConsumerConfig: s.consumerConfig, ShareConfig: s.shareConfig, SetAside: s.logSetAside,
		StreamsConfig: s.streamsConfig, BytesMax: int(o.Memory.Groups), OverBudget: s.logOverBudget,
		Evicted: func() { s.groupBudget.Evictions.Add(1) },
	}
}

// consumerConfig returns the effective config of a group that uses the consumer protocol (KIP-848).
func (s *Service) consumerConfig(id string) consumer.Config {
	b, image := s.node.Config, s.node.Image()
	g := s.node.Settings().Group(image.GroupConfigs(id).Configs)
	c := consumer.DefaultConfig()
	c.SessionTimeout, c.HeartbeatInterval, c.AssignmentInterval = g.ConsumerSession, g.ConsumerHeartbeat, g.ConsumerAssignment
	c.MembersMax, c.ClassicMax, c.Assignors = b.ConsumersMax, b.GroupMembersMax, b.ConsumerAssignors
	c.RegexInterval = g.RegexRefresh
	c.Policy, _ = consumer.ParsePolicy(b.ConsumerMigration)
	return c
}

func (s *Service) shareConfig(id string) share.Config {
	c := s.node.ShareConfig(id)
	return share.Config{SessionTimeout: c.Session, HeartbeatInterval: c.Heartbeat, MembersMax: s.node.Config.ShareMembersMax,
		FromLatest: c.Reset == config.ResetLatest}
}

// streamsConfig returns the effective config of a streams group.
func (s *Service) streamsConfig(id string) streams.Config {
	c := s.node.Settings().Streams(s.node.Image().GroupConfigs(id).Configs)
	return streams.Config{SessionTimeout: c.Session, HeartbeatInterval: c.Heartbeat, AssignmentInterval: c.Assignment,
		InitialDelay: c.InitialDelay, Standbys: c.Standbys, MembersMax: c.MembersMax, RackTags: c.RackTags,
		TaskOffsetInterval: c.TaskOffsetInterval, AcceptableRecoveryLag: c.RecoveryLag}
}

func (s *Service) transactionOptions(tenure context.Context, term func() uint64) txn.Options {
	write := func(m txn.Markers, written func(txn.Now)) (cancel func()) {
		ctx, cancel := context.WithCancel(tenure)
		s.markers.Go(func() {
			defer cancel()
			if s.o.WriteMarkers(ctx, m, term(), s.Confirmed) == nil {
				s.Run(func(_ *group.Coordinator, now group.Now) { written(now) })
			}
		})
		return cancel
	}
	forced := func(id, reason string) {
		s.o.Logger.Info("transaction aborted and its producer fenced", "transactional_id", id[:min(len(id), 256)], "reason", reason)
	}
	warnings := map[bool]*logs.Limiter{false: {}, true: {}} // A flood of unused ids must not hide the loss of one that has run.
	evicted := func(id string, ran bool, idle time.Duration) {
		if suppressed, ok := warnings[ran].Allow(time.Now(), time.Minute); ok {
			s.o.Logger.Warn("transactional id evicted for lack of memory: a Java producer that still has it must be restarted",
				"transactional_id", id[:min(len(id), 256)], "ran_transactions", ran, "idle", idle.String(), "suppressed", suppressed,
				"remedy", "reuse transactional ids, or raise "+config.BudgetTransactions+" and restart the broker")
		}
	}
	return txn.Options{TimeoutMax: s.node.Config.TransactionTimeoutMax, Expiration: s.node.Config.TransactionalIDExpiration,
		Budget: &s.TransactionBudget, Term: term, Forced: forced, Evicted: evicted, WriteMarkers: write}
}

func (s *Service) logSetAside(id, reason string, pause time.Duration) {
	s.o.Logger.Error("group set aside after an internal error: its offsets are kept and its members rejoin after the pause; "+
		"please report this",
		slog.String("group", id), slog.String("reason", reason), slog.Duration("pause", pause), slog.String("stack", string(debug.Stack())))
}

// newMemberID returns a random version 4 UUID.
func newMemberID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
