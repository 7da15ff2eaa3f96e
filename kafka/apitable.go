package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/layout"
)

// apis lists every supported API by key. An API is listed only if all versions in its range are fully implemented.
func (s *Server) apis() []api {
	list := slices.Concat(logAPIs(), s.workerAPIs(), s.shareAPIs(), s.streamsAPIs(), s.transactionAPIs())
	slices.SortFunc(list, func(a, b api) int { return cmp.Compare(a.key, b.key) })
	return list
}

// logAPIs lists Produce and Fetch, which run on the event loops.
func logAPIs() []api {
	return []api{
		{key: 0, name: "Produce", min: 3, max: 13, flexible: 9, class: onLoop, start: (*loop).produce,
			needs: onTopics(acl.Write).and(onTransaction),
			note:  "as in Kafka 4.4, v0-v2 are always advertised, for the feature detection of librdkafka"},
		{key: 1, name: "Fetch", min: 4, max: 18, flexible: 12, class: onLoop, start: (*loop).fetch, needs: onTopics(acl.Read),
			note: "in-sync followers also answer from v11 (KIP-392); incremental sessions (KIP-227)"},
	}
}

// workerAPIs lists the APIs whose requests are answered on a worker, by key.
func (s *Server) workerAPIs() []api {
	const configOwners = "each topic or group; for brokers, on the cluster"
	row, later := workerRow, waitingRow
	admin := func(key int16, name string, min, max, flexible int16, needs right, handle call.Handler, note string) api {
		return row(key, name, min, max, flexible, needs, s.admin.Bounded(handle), note)
	}
	metadata := row(3, "Metadata", 0, 13, 9, onTopics(acl.Describe).and(onEach(acl.Create, "those to create")), s.metadata,
		"creates missing topics if auto.create.topics.enable and the request allow it")
	metadata.inPlace = func() kmsg.Request { return new(metadataRequest) }
	return []api{
		row(2, "ListOffsets", 1, 11, 6, onTopics(acl.Describe), s.listOffsets,
			"timestamp -4 from v8, -5 from v9, -6 from v11; without tiering, -4 is the log start and the others give offset -1"),
		metadata,
		overlapping(later(8, "OffsetCommit", 2, 10, 8, onGroup(acl.Read).and(onTopics(acl.Read)), s.groups.OffsetCommit,
			"v10 names topics by id")),
		row(9, "OffsetFetch", 1, 10, 6, onEach(acl.Describe, "each group and its topics"), s.groups.OffsetFetch,
			"several groups from v8, topics by id in v10"),
		row(10, "FindCoordinator", 0, 6, 3, onEach(acl.Describe, "each group or transactional id"), s.groups.FindCoordinator, ""),
		later(11, "JoinGroup", 0, 9, 6, onGroup(acl.Read), s.groups.JoinGroup, ""),
		overlapping(later(12, "Heartbeat", 0, 4, 4, onGroup(acl.Read), s.groups.Heartbeat, "")),
		later(13, "LeaveGroup", 0, 5, 4, onGroup(acl.Read), s.groups.LeaveGroup, ""),
		later(14, "SyncGroup", 0, 5, 4, onGroup(acl.Read), s.groups.SyncGroup, ""),
		later(15, "DescribeGroups", 0, 6, 5, onEach(acl.Describe, "each group"), s.groups.DescribeGroups, ""),
		later(16, "ListGroups", 0, 5, 3, onEach(acl.Describe, "each group, or the cluster"), s.groups.ListGroups, "groups of every type"),
		row(17, "SaslHandshake", 0, 1, -1, noRight, saslOutOfTurn, "also begins a re-authentication (KIP-368)"),
		row(18, "ApiVersions", 0, 5, 3, noRight, s.apiVersions,
			"a newer version gets a v0 response; v5 checks cluster id and node id"),
		admin(19, "CreateTopics", 2, 7, 5, onEach(acl.Create, "each topic, or the cluster"), s.admin.CreateTopics, ""),
		admin(20, "DeleteTopics", 1, 6, 4, onEach(acl.Delete, "each topic, or the cluster"), s.admin.DeleteTopics, ""),
		admin(21, "DeleteRecords", 0, 2, 2, onTopics(acl.Delete), s.admin.DeleteRecords, ""),
		row(23, "OffsetForLeaderEpoch", 2, 4, 4, onTopics(acl.Describe), s.offsetForLeaderEpoch, ""),
		admin(29, "DescribeAcls", 0, 3, 2, onCluster(acl.Describe), s.admin.DescribeACLs, "empty without an authorizer"),
		admin(30, "CreateAcls", 0, 3, 2, onCluster(acl.Alter), s.admin.CreateACLs, ""),
		admin(31, "DeleteAcls", 0, 3, 2, onCluster(acl.Alter), s.admin.DeleteACLs, ""),
		admin(32, "DescribeConfigs", 1, 4, 4, onEach(acl.DescribeConfigs, configOwners), s.admin.DescribeConfigs,
			"for another broker, only its dynamic configs"),
		admin(33, "AlterConfigs", 0, 2, 2, onEach(acl.AlterConfigs, configOwners), s.admin.AlterConfigs, ""),
		admin(34, "AlterReplicaLogDirs", 1, 2, 2, onCluster(acl.Alter), s.admin.AlterReplicaLogDirs, "a restart cancels unfinished moves"),
		admin(35, "DescribeLogDirs", 1, 5, 2, onCluster(acl.Describe), s.admin.DescribeLogDirs, ""),
		row(36, "SaslAuthenticate", 0, 2, 2, noRight, saslOutOfTurn, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"),
		admin(37, "CreatePartitions", 0, 3, 2, onTopics(acl.Alter), s.admin.CreatePartitions, ""),
		later(42, "DeleteGroups", 0, 3, 2, onEach(acl.Delete, "each group"), s.groups.DeleteGroups, ""),
		admin(43, "ElectLeaders", 0, 2, 2, onCluster(acl.Alter), s.admin.ElectLeaders,
			"an unclean election chooses the live replica with the longest log"),
		admin(44, "IncrementalAlterConfigs", 0, 1, 1, onEach(acl.AlterConfigs, configOwners), s.admin.IncrementalAlterConfigs, ""),
		admin(45, "AlterPartitionReassignments", 0, 1, 0, onCluster(acl.Alter), s.admin.AlterPartitionReassignments, ""),
		admin(46, "ListPartitionReassignments", 0, 0, 0, onCluster(acl.Describe), s.admin.ListPartitionReassignments, ""),
		overlapping(later(47, "OffsetDelete", 0, 0, -1, onGroup(acl.Delete).and(onTopics(acl.Read)), s.groups.OffsetDelete, "")),
		admin(48, "DescribeClientQuotas", 0, 1, 1, onCluster(acl.DescribeConfigs), s.admin.DescribeClientQuotas, ""),
		admin(49, "AlterClientQuotas", 0, 1, 1, onCluster(acl.AlterConfigs), s.admin.AlterClientQuotas, ""),
		admin(50, "DescribeUserScramCredentials", 0, 0, 0, onCluster(acl.Describe), s.admin.DescribeUserSCRAMCredentials, ""),
		admin(51, "AlterUserScramCredentials", 0, 0, 0, onCluster(acl.Alter), s.admin.AlterUserSCRAMCredentials,
			"only a super user may change a super user's credentials"),
		row(55, "DescribeQuorum", 0, 2, 0, onCluster(acl.Describe), s.admin.DescribeQuorum,
			"without a quorum: leader -1 and the members that this node knows"),
		admin(57, "UpdateFeatures", 0, 2, 0, onCluster(acl.Alter), s.admin.UpdateFeatures,
			"raises millrace.version, the cluster's feature level"),
		admin(60, "DescribeCluster", 0, 2, 0, noRight, s.admin.DescribeCluster, ""),
		admin(61, "DescribeProducers", 0, 0, 0, onTopics(acl.Read), s.admin.DescribeProducers, ""),
		admin(64, "UnregisterBroker", 0, 0, 0, onCluster(acl.Alter), s.admin.UnregisterBroker,
			"also removes the node from Raft; refused if the broker is running or has a partition's last clean replica"),
		overlapping(later(68, "ConsumerGroupHeartbeat", 0, 1, 0, onGroup(acl.Read).and(onTopics(acl.Describe)),
			s.groups.ConsumerGroupHeartbeat, "v1 adds regular expressions, in RE2 syntax")),
		later(69, "ConsumerGroupDescribe", 0, 1, 0, onEach(acl.Describe, "each group and its topics"), s.groups.ConsumerGroupDescribe, ""),
		admin(74, "ListConfigResources", 0, 1, 0, onCluster(acl.DescribeConfigs), s.admin.ListConfigResources, ""),
		admin(75, "DescribeTopicPartitions", 0, 0, 0, onTopics(acl.Describe), s.admin.DescribeTopicPartitions, ""),
	}
}

// shareAPIs lists the APIs of share groups.
func (s *Server) shareAPIs() []api {
	reads := onEach(acl.Read, "the group and each topic")
	g := s.groups
	return []api{
		waitingRow(76, "ShareGroupHeartbeat", 1, 1, 0, onGroup(acl.Read).and(onTopics(acl.Describe)), g.ShareGroupHeartbeat,
			"the first response includes the assignment"),
		waitingRow(77, "ShareGroupDescribe", 1, 1, 0, onEach(acl.Describe, "each group and its topics"), g.ShareGroupDescribe, ""),
		{key: 78, name: "ShareFetch", min: 1, max: 2, class: onLoop, start: (*loop).shareFetch, needs: reads,
			note: "sends only the records that it acquires; v2 adds acquire modes and renewals"},
		{key: 79, name: "ShareAcknowledge", min: 1, max: 2, class: onLoop, start: (*loop).shareAcknowledge, needs: reads,
			note: "v2 adds renewals"},
		workerRow(90, "DescribeShareGroupOffsets", 0, 1, 0, onEach(acl.Describe, "each group and its topics"),
			s.describeShareGroupOffsets, "v1 adds the lag"),
		waitingRow(91, "AlterShareGroupOffsets", 0, 0, 0, onGroup(acl.Read).and(onTopics(acl.Read)), g.AlterShareGroupOffsets, ""),
		waitingRow(92, "DeleteShareGroupOffsets", 0, 0, 0, onGroup(acl.Delete).and(onTopics(acl.Read)), g.DeleteShareGroupOffsets, ""),
	}
}

// streamsAPIs lists the APIs of streams groups.
func (s *Server) streamsAPIs() []api {
	return []api{
		waitingRow(88, "StreamsGroupHeartbeat", 0, 1, 0,
			onGroup(acl.Read).and(onTopics(acl.Describe)).and(onEach(acl.Create, "missing internal topics")),
			s.groups.StreamsGroupHeartbeat, "no warm-up tasks; no regular expressions, as in Kafka 4.4"),
		waitingRow(89, "StreamsGroupDescribe", 0, 1, 0, onEach(acl.Describe, "each group and its topics"),
			s.groups.StreamsGroupDescribe, ""),
		workerRow(93, "StreamsGroupTopologyDescriptionUpdate", 0, 0, 0, onGroup(acl.Read), s.groups.StreamsGroupTopologyDescriptionUpdate,
			"UNSUPPORTED_VERSION, like Kafka without a plug-in that stores descriptions"),
	}
}

// transactionAPIs lists the APIs of producer ids and transactions.
func (s *Server) transactionAPIs() []api {
	t := s.transactions
	row := func(key int16, name string, min, max, flexible int16, needs right, handle call.Handler, note string) api {
		return waitingRow(key, name, min, max, flexible, needs, t.Later(handle), note)
	}
	onIDs := onEach(acl.Describe, "each transactional id")
	return []api{
		row(22, "InitProducerId", 0, 5, 2,
			onEach(acl.Write, "the transactional id; without one, on any topic, or IDEMPOTENT_WRITE on the cluster"),
			t.InitProducerID, ""),
		row(24, "AddPartitionsToTxn", 0, 5, 3, onTransaction.and(onTopics(acl.Write)), t.AddPartitions,
			"from v4 it needs CLUSTER_ACTION on the cluster instead"),
		row(25, "AddOffsetsToTxn", 0, 4, 3, onTransaction.and(onEach(acl.Read, "the group")), t.AddOffsets, ""),
		row(26, "EndTxn", 0, 5, 3, onTransaction, t.End, "v5 bumps the epoch (KIP-890)"),
		row(27, "WriteTxnMarkers", 1, 2, 1, onEach(acl.Alter, "the cluster, or CLUSTER_ACTION"), t.WriteMarkers,
			"lets an operator end a hanging transaction"),
		row(28, "TxnOffsetCommit", 0, 6, 3, onEach(acl.Read, "the group and each topic").and(onTransaction), t.CommitOffsets,
			"v6 names topics by id"),
		row(65, "DescribeTransactions", 0, 0, 0, onIDs, t.Describe, ""),
		row(66, "ListTransactions", 0, 2, 0, onIDs, t.List, "patterns use RE2 syntax"),
	}
}

// workerRow returns the row of an API whose handler returns the response.
func workerRow(key int16, name string, min, max, flexible int16, needs right, handle call.Handler, note string) api {
	return api{key: key, name: name, min: min, max: max, flexible: flexible, class: onWorker, needs: needs,
		handle: handle, request: layout.Of(key), note: note}
}

// waitingRow returns the row of an API that a coordinator answers later.
func waitingRow(key int16, name string, min, max, flexible int16, needs right, start func(*call.Request), note string) api {
	a := workerRow(key, name, min, max, flexible, needs, nil, note)
	a.waits, a.handle = true, func(r *call.Request) kmsg.Response { start(r); return call.Pending{} }
	return a
}
