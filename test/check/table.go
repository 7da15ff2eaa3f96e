package main

// subject says what tests the code below some paths, beyond each package's own tests.
type subject struct {
	paths   []string // Folders and files. A final * stands for the rest of a name.
	suites  []string // Packages that test it from outside. They run with -short, like the changed ones.
	long    []string // Packages that run at full length.
	targets []string // Targets of .ci/release that a check runs too.
	ci      []string // targets of .ci/run that are too long for a check
	release []string // the other targets of .ci/release
}

// subjects is the table. A file belongs to every row that has one of its paths.
var subjects = []subject{
	{paths: []string{"access", "node/auth", "cmd/secure"}, suites: []string{"test/access", "cmd/cli"}},
	{paths: []string{"admin", "perf"}, suites: []string{"test/operations", "cmd/cli"}, release: []string{"test-long"}},
	{paths: []string{"bench", "cmd/cli/benchcmd"}, suites: []string{"cmd/cli"}},
	{paths: []string{"cmd"}, suites: []string{"cmd/cli", "test/manual", "test/operations"}},
	{paths: []string{"cmd/offline", "node/backup"}, long: []string{"test/backup"}, targets: []string{"test-s3"}},
	{paths: []string{"diskio"}, suites: []string{"engine", "test/storage"}, release: []string{"test-backends"}},
	{paths: []string{"docs", "README.md", "CHANGELOG.md"}, suites: []string{"test/manual", "test/tidy"}},
	{paths: []string{"engine", "node/datadir", "node/repair"}, suites: []string{"engine", "cmd/broker", "test/storage"},
		ci: []string{"sim", "test-long"}, release: []string{"test-backends"}},
	{paths: []string{"engine", "meta", "diskio"}, targets: []string{"test-invariants"}},
	{paths: []string{"examples"}, suites: []string{"test/manual"}, targets: []string{"test-e2e"}},
	{paths: []string{"internal", "node", "meta/config"}, suites: []string{"cmd/broker", "test/protocol"}},
	{paths: []string{"kafka"}, suites: []string{"kafka", "test/protocol", "test/access"}, targets: []string{"test-e2e"},
		release: []string{"test-differential", "test-kafka"}},
	{paths: []string{"kafka/00_produce.go", "kafka/produce*", "kafka/01_fetch.go", "kafka/fetch*", "kafka/errcode", "kafka/recordbatch",
		"engine/producers", "engine/state_producers.go", "node/partition", "test/clients/routine"}, targets: []string{"test-routine"}},
	{paths: []string{"kafka/adminapi"}, suites: []string{"cmd/cli"}, ci: []string{"test-cluster"}},
	{paths: []string{"kafka/legacy"}, release: []string{"test-old-clients"}},
	{paths: []string{"kafka/recordbatch", "packed", "perf"}, suites: []string{"test/protocol"}, release: []string{"test-arm64"}},
	{paths: []string{"meta", "netio/peer", "node/control", "node/healing", "node/health", "node/membership", "node/replica",
		"node/replication", "node/rpc"}, suites: []string{"test/cluster"}, ci: []string{"sim", "test-cluster", "test-upgrade"}},
	{paths: []string{"mirror"}, long: []string{"test/mirror"}},
	{paths: []string{"mqtt"}, suites: []string{"test/mqtt"}, release: []string{"test-paho"}},
	{paths: []string{"netio", "node/quota", "node/work"}, suites: []string{"test/limits", "test/protocol"}},
	{paths: []string{"node/tier", "engine/tierformat", "objstore"}, suites: []string{"test/tier", "test/backup"},
		targets: []string{"test-s3"}},
	{paths: []string{"packaging"}, release: []string{"test-dist"}},
	{paths: []string{"packaging/helm", "test/chart", "cmd/kubernetes"}, release: []string{"test-templates"}},
	{paths: []string{"sim", "test/brokertest", "test/checker", "test/lab"}, ci: []string{"sim", "test-cluster"}},
	{paths: []string{"test/clients"}, targets: []string{"test-e2e"}, release: []string{"test-old-clients"}},
}
