package config

import (
	"fmt"
	"strings"
)

// brokerWithoutEffect lists the broker settings of Apache Kafka 4.4 that do nothing in millrace. Knowing them lets a properties
// file written for Kafka be used as it is. A value that asks for a missing feature is refused with the reason.
func brokerWithoutEffect() []*Definition {
	var list []*Definition
	accept := func(doc, rows string) {
		list = append(list, definitionsOf(NoMeaning, doc+" Accepted, and changes nothing.", "", rows)...)
	}
	refuse := func(doc, reason, rows string) {
		doc += " Only the default is accepted, because " + strings.TrimSuffix(reason, ": leave it out") + "."
		list = append(list, definitionsOf(Refused, doc, reason, rows)...)
	}

	refuse("Configures Kerberos, the broker as a SASL client, or Java's token handling.",
		"Kerberos is not supported, brokers do not log in by SASL, and token validation is built in: leave it out", rowsOfSASL)
	refuse("Configures a security feature that is either built in or not supported.",
		"there are no delegation tokens or security plugins, and nodes identify each other by the cluster secret: "+
			"leave it out", rowsOfUsers)
	accept("Configures logins between brokers. millrace nodes authenticate each other with the cluster secret.", rowsOfPeerLogins)
	accept("Configures delegation tokens, which are not supported.", rowsOfTokens)
	refuse("Names a Java class or provider to load.",
		"Java classes cannot be loaded: leave it out", rowsOfClasses)
	refuse("The providers that resolve ${PROVIDER:PATH:KEY}. "+
		"In the static settings, Kafka's file, directory and environment providers work.",
		"dynamic configs cannot use providers", rowsOfProviders)

	accept("Names a Java class that reports on the broker. millrace serves its metrics at millrace.admin.listen.", rowsOfReporters)
	accept("Lists the enabled group protocols. In millrace all kinds of groups are always available.", rowsOfProtocols)
	accept("Configures Kafka's plug-ins, threads and caches for tiered storage. "+
		"millrace uses the millrace.tier.* settings instead.", rowsOfTiers)
	accept("Tunes Kafka's transaction coordinator and its state topic. millrace keeps transactions in the cluster state, "+
		"times them out to the second and always verifies them; two-phase commit is not supported.", rowsOfTransactions)
	accept("Tunes Kafka's share coordinator, share group assignor or creation of dead-letter topics. "+
		"In millrace a partition's leader keeps the delivery state, assignments are computed immediately, and dead letters "+
		"wait until their topic exists.", rowsOfShares)
	accept("Configures the assignor of streams groups. millrace always uses the sticky assignor, and assigns no warm-up "+
		"tasks.", rowsOfStreams)
	accept("Tunes Kafka's offsets topic or group coordinator threads. millrace keeps groups and offsets in the "+
		"cluster state.", rowsOfOffsets)
	accept("Tunes Kafka's controller quorum or metadata log. millrace limits and compacts its Raft log automatically.", rowsOfQuorum)
	accept("Tunes replication between brokers or directories. millrace's followers fetch over the peer listener, which "+
		"needs no tuning.", rowsOfReplication)
	accept("Sizes Kafka's thread pools and queues. millrace uses event loops (millrace.net.loops) and workers instead, and "+
		"queued.max.request.bytes limits queued requests.", rowsOfThreads)
	accept("Tunes when and how Kafka reads and writes files. millrace decides this automatically.", rowsOfDisk)
	accept("Sizes socket buffers or the listen backlog. millrace leaves these to the kernel, which sizes the buffers for "+
		"each connection.", rowsOfSockets)
	accept("Configures how Kafka samples and collects metrics. millrace serves its metrics at millrace.admin.listen.", rowsOfMeasures)
	return list
}

// definitionsOf parses rows, one definition per line. It panics on a malformed row; the rows are constants, and a test covers
// them.
func definitionsOf(standing Standing, doc, reason, rows string) []*Definition {
	var list []*Definition
	for line := range strings.Lines(strings.TrimSpace(rows)) {
		fields := strings.Fields(line)
		d := &Definition{Name: fields[0], Standing: standing, Importance: Low, Doc: doc, Reason: reason}
		for t := Bool; t <= Password; t++ {
			if t.String() == fields[1] {
				d.Type = t
			}
		}
		if fields[2] == "none" {
			d.Null = true
		} else if _, err := fmt.Sscanf(fields[2], "%q", &d.Default); err != nil {
			panic(fmt.Sprintf("config: row %q: %v", line, err))
		}
		for _, mark := range fields[3:] {
			d.Dynamic = d.Dynamic || mark == "dynamic"
			d.Sensitive = d.Sensitive || mark == "hidden"
		}
		list = append(list, d)
	}
	return list
}

// Each row has a name, a type, a default, and the optional marks "dynamic" and "hidden" (sensitive).
const (
	rowsOfSASL = `
sasl.client.callback.handler.class class none
sasl.kerberos.kinit.cmd string "/usr/bin/kinit" dynamic
sasl.kerberos.min.time.before.relogin long "60000" dynamic
sasl.kerberos.principal.to.local.rules list "DEFAULT" dynamic
sasl.kerberos.service.name string none dynamic
sasl.kerberos.ticket.renew.jitter double "0.05" dynamic
sasl.kerberos.ticket.renew.window.factor double "0.8" dynamic
sasl.login.callback.handler.class class none
sasl.login.class class none
sasl.login.connect.timeout.ms int none
sasl.login.read.timeout.ms int none
sasl.login.refresh.buffer.seconds short "300" dynamic
sasl.login.refresh.min.period.seconds short "60" dynamic
sasl.login.refresh.window.factor double "0.8" dynamic
sasl.login.refresh.window.jitter double "0.05" dynamic
sasl.login.retry.backoff.max.ms long "10000"
sasl.login.retry.backoff.ms long "100"
sasl.oauthbearer.assertion.algorithm string "RS256"
sasl.oauthbearer.assertion.claim.aud string none
sasl.oauthbearer.assertion.claim.exp.seconds int "300"
sasl.oauthbearer.assertion.claim.iss string none
sasl.oauthbearer.assertion.claim.jti.include boolean "false"
sasl.oauthbearer.assertion.claim.nbf.seconds int "60"
sasl.oauthbearer.assertion.claim.sub string none
sasl.oauthbearer.assertion.file string none
sasl.oauthbearer.assertion.private.key.file string none
sasl.oauthbearer.assertion.private.key.passphrase password none hidden
sasl.oauthbearer.assertion.template.file string none
sasl.oauthbearer.client.credentials.client.id string none
sasl.oauthbearer.client.credentials.client.secret password none hidden
sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms long "10000"
sasl.oauthbearer.jwks.endpoint.retry.backoff.ms long "100"
sasl.oauthbearer.jwt.retriever.class class "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"
sasl.oauthbearer.jwt.validator.class class "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"
sasl.oauthbearer.scope string none
sasl.oauthbearer.scope.claim.name string "scope"
sasl.oauthbearer.token.endpoint.url string none
`
	rowsOfUsers = `
delegation.token.secret.key password none hidden
principal.builder.class class "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder" dynamic
security.providers string none
`
	rowsOfPeerLogins = `
sasl.mechanism.controller.protocol string "GSSAPI"
sasl.mechanism.inter.broker.protocol string "GSSAPI" dynamic
security.inter.broker.protocol string "PLAINTEXT"
`
	rowsOfTokens = `
delegation.token.expiry.check.interval.ms long "3600000"
delegation.token.expiry.time.ms long "86400000"
delegation.token.max.lifetime.ms long "604800000"
`
	rowsOfClasses = `
alter.config.policy.class.name class none
client.quota.callback.class class none
create.topic.policy.class.name class none
ssl.engine.factory.class class none dynamic
ssl.provider string none dynamic
`
	rowsOfProviders = `
config.providers list "" dynamic
`
	rowsOfReporters = `
group.streams.topology.description.plugin.class class none
kafka.metrics.reporters list ""
metric.reporters list "org.apache.kafka.common.metrics.JmxReporter" dynamic
`
	rowsOfProtocols = `
group.coordinator.rebalance.protocols list "classic,consumer,streams"
`
	rowsOfTiers = `
follower.fetch.last.tiered.offset.enable boolean "false" dynamic
remote.fetch.max.wait.ms int "500" dynamic
remote.log.index.file.cache.total.size.bytes long "1073741824" dynamic
remote.log.manager.copier.thread.pool.size int "10" dynamic
remote.log.manager.copy.quota.window.num int "11"
remote.log.manager.copy.quota.window.size.seconds int "1"
remote.log.manager.expiration.thread.pool.size int "10" dynamic
remote.log.manager.fetch.max.bytes.per.second long "9223372036854775807" dynamic
remote.log.manager.fetch.quota.window.num int "11"
remote.log.manager.fetch.quota.window.size.seconds int "1"
remote.log.manager.follower.thread.pool.size int "2" dynamic
remote.log.manager.task.interval.ms long "30000"
remote.log.manager.thread.pool.size int "2"
remote.log.metadata.custom.metadata.max.bytes int "128"
remote.log.metadata.manager.class.name string "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
remote.log.metadata.manager.class.path string none
remote.log.metadata.manager.impl.prefix string "rlmm.config."
remote.log.metadata.manager.listener.name string none
remote.log.reader.max.pending.tasks int "100"
remote.log.storage.manager.class.name string none
remote.log.storage.manager.class.path string none
remote.log.storage.manager.impl.prefix string "rsm.config."
`
	rowsOfTransactions = `
add.partitions.to.txn.retry.backoff.max.ms int "100"
add.partitions.to.txn.retry.backoff.ms int "20"
producer.id.expiration.check.interval.ms int "600000"
transaction.abort.timed.out.transaction.cleanup.interval.ms int "10000"
transaction.partition.verification.enable boolean "true" dynamic
transaction.remove.expired.transaction.cleanup.interval.ms int "3600000"
transaction.state.log.load.buffer.size int "5242880"
transaction.state.log.min.isr int "2"
transaction.state.log.num.partitions int "50"
transaction.state.log.replication.factor short "3"
transaction.state.log.segment.bytes int "104857600"
transaction.two.phase.commit.enable boolean "false"
`
	rowsOfShares = `
errors.deadletterqueue.auto.create.topics.enable boolean "false" dynamic
group.share.assignment.interval.ms int "1000" dynamic
group.share.assignor.offload.enable boolean "true"
group.share.assignors list "simple"
group.share.dlq.manager.class.name string "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"
group.share.initialize.retry.interval.ms int "30000"
group.share.max.assignment.interval.ms int "15000"
group.share.min.assignment.interval.ms int "0"
group.share.persister.class.name string "org.apache.kafka.server.share.persister.DefaultStatePersister"
share.coordinator.append.linger.ms int "-1"
share.coordinator.cached.buffer.max.bytes int "1048588" dynamic
share.coordinator.cold.partition.snapshot.interval.ms int "300000"
share.coordinator.load.buffer.size int "5242880"
share.coordinator.snapshot.update.records.per.snapshot int "500"
share.coordinator.state.topic.compression.codec int "0"
share.coordinator.state.topic.min.isr short "2"
share.coordinator.state.topic.num.partitions int "50"
share.coordinator.state.topic.prune.interval.ms int "300000"
share.coordinator.state.topic.replication.factor short "3"
share.coordinator.state.topic.segment.bytes int "104857600"
share.coordinator.threads int "1"
share.coordinator.write.timeout.ms int "5000"
share.fetch.purgatory.purge.interval.requests int "1000"
`
	rowsOfStreams = `
group.streams.assignors list "sticky"
group.streams.max.warmup.replicas int "20"
group.streams.num.warmup.replicas int "2"
`
	rowsOfOffsets = `
group.consumer.assignor.offload.enable boolean "true"
group.coordinator.append.linger.ms int "-1"
group.coordinator.background.threads int "2"
group.coordinator.cached.buffer.max.bytes int "1048588" dynamic
group.coordinator.threads int "4"
group.streams.assignor.offload.enable boolean "true"
offsets.commit.timeout.ms int "5000"
offsets.load.buffer.size int "5242880"
offsets.topic.compression.codec int "0"
offsets.topic.num.partitions int "50"
offsets.topic.replication.factor short "3"
offsets.topic.segment.bytes int "104857600"
`
	rowsOfQuorum = `
controller.quorum.append.linger.ms int "25"
controller.quorum.auto.join.enable boolean "false"
controller.quorum.election.backoff.max.ms int "1000"
controller.quorum.election.timeout.ms int "1000"
controller.quorum.fetch.max.bytes int "1048576"
controller.quorum.fetch.snapshot.max.bytes int "1048576"
controller.quorum.fetch.timeout.ms int "2000"
controller.quorum.request.timeout.ms int "2000"
controller.quorum.retry.backoff.ms int "20"
controller.socket.timeout.ms int "30000"
early.start.listeners list none
initial.broker.registration.timeout.ms int "60000"
inter.broker.listener.name string none
log.dir.failure.timeout.ms long "30000"
metadata.log.max.record.bytes.between.snapshots long "20971520"
metadata.log.max.snapshot.interval.ms long "3600000"
metadata.log.segment.bytes int "1073741824"
metadata.log.segment.ms long "604800000"
metadata.max.idle.interval.ms int "500"
metadata.max.retention.bytes long "104857600"
metadata.max.retention.ms long "604800000"
`
	rowsOfReplication = `
alter.log.dirs.replication.quota.window.num int "11"
alter.log.dirs.replication.quota.window.size.seconds int "1"
num.replica.alter.log.dirs.threads int none
num.replica.fetchers int "1" dynamic
replica.fetch.backoff.ms int "1000"
replica.fetch.min.bytes int "1"
replica.fetch.response.max.bytes int "10485760"
replica.fetch.wait.max.ms int "500"
replica.high.watermark.checkpoint.interval.ms long "5000"
replica.socket.receive.buffer.bytes int "65536"
replica.socket.timeout.ms int "30000"
replication.quota.window.num int "11"
replication.quota.window.size.seconds int "1"
request.timeout.ms int "30000"
socket.connection.setup.timeout.max.ms long "30000"
socket.connection.setup.timeout.ms long "10000"
`
	rowsOfThreads = `
background.threads int "10" dynamic
delete.records.purgatory.purge.interval.requests int "1"
fetch.purgatory.purge.interval.requests int "1000"
log.cleaner.threads int "1" dynamic
num.io.threads int "8" dynamic
num.network.threads int "3" dynamic
num.recovery.threads.per.data.dir int "2" dynamic
producer.purgatory.purge.interval.requests int "1000"
queued.max.requests int "500"
`
	rowsOfDisk = `
log.cleaner.io.buffer.load.factor double "0.9" dynamic
log.cleaner.io.buffer.size int "524288" dynamic
log.flush.offset.checkpoint.interval.ms int "60000"
log.flush.scheduler.interval.ms long "9223372036854775807"
log.flush.start.offset.checkpoint.interval.ms int "60000"
`
	rowsOfSockets = `
socket.listen.backlog.size int "50"
socket.receive.buffer.bytes int "102400"
socket.send.buffer.bytes int "102400"
`
	rowsOfMeasures = `
kafka.metrics.polling.interval.secs int "10"
metrics.num.samples int "2"
metrics.recording.level string "INFO"
metrics.sample.window.ms long "30000"
telemetry.max.bytes int "1048576"
`
)
