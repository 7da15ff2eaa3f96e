package main

// wakeUps are rules without which nothing is lost but time, because a timer makes up for them.
var wakeUps = []rule{
	{"wake-up: appends wake the followers", logAny, "node/replication/leading.go", "p.shard().SetObserver(p)", skipped},
	{"wake-up: the high watermark is sent on", logAny, "node/replication/feed.go", "len(f.updates) == 1", asFalse},
	{"wake-up: a follower confirms at once", logAny, "node/replication/fetcher.go", "from.sendNow()", skipped},
	{"wake-up: records wake a long poll", logAny, "kafka/fetchwait.go", "sh.Watch(l.inbox.Index)", skipped},
	{"wake-up: records wake a parked partition", logAny, "kafka/fetchpark.go", "s.found.Shard.Watch(l.inbox.Index)", skipped},
	{"wake-up: records wake a share consumer", aim{"queue", ""}, "kafka/delivery/waiters.go", "p.first.seen != p.events", asFalse},
}
