// Package tidy checks the source tree: which package may import which, and that the docs and the Makefile agree with the code.
package tidy

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// room is one row of the table of allowed imports. A package belongs to the row with the longest matching directory. A package
// may always import the packages below its own directory.
type room struct {
	dir      string
	may      []string // directories of this module, including subdirectories unless the entry ends in "/."
	packages []string // third-party modules and packages, as prefixes
	tests    []string // directories that only its tests may import as well
	pure     bool     // only makes decisions: no goroutine, clock, file or socket
}

// rooms lists the imports that each directory is allowed, both within the module and from third parties. Tests may import more;
// see testPackages and testMay.
var rooms = []room{
	{dir: "internal"},
	{dir: "internal/fair", pure: true},
	{dir: "internal/fields", pure: true},
	{dir: "internal/fifo", pure: true},
	{dir: "internal/invariant", pure: true},
	{dir: "internal/units", pure: true},
	{dir: "internal/throttle", packages: []string{"golang.org/x/time/rate"}},
	{dir: "internal/transfer", may: []string{"internal/sys"}, packages: []string{"golang.org/x/sys"}},
	{dir: "internal/textfile", packages: []string{"golang.org/x/text"}},
	{dir: "internal/sys", may: []string{"sim/kernel"},
		packages: []string{"github.com/panjf2000/gnet/v2", "golang.org/x/sys", pebble + "/vfs"}},
	{dir: "sim", may: []string{"perf/proc"}},
	{dir: "sim/kernel", packages: []string{"github.com/panjf2000/gnet/v2", "golang.org/x/sys", pebble + "/vfs"}},
	{dir: "sim/scenario", may: []string{
		"objstore", "access", "packed", "perf", "diskio", "netio", "engine", "meta", "node", "kafka", "mqtt", "mirror", "admin", "cmd",
		"sim", "test/brokertest", "test/checker", "test/lab",
	}, packages: append([]string{"github.com/prometheus"}, clients...)},
	{dir: "perf", packages: []string{"golang.org/x/sys", "github.com/KimMachineGun/automemlimit/memlimit"}},
	{dir: "perf/diagnosis", may: []string{"perf/forecast"}, pure: true},
	{dir: "perf/forecast", pure: true},
	{dir: "diskio", may: []string{"perf"}, packages: []string{"golang.org/x/sys"}},
	{dir: "diskio/disktest", may: []string{"diskio", "perf"}, packages: []string{pebble + "/vfs", "golang.org/x/sys"}},
	{dir: "diskio/lsm", may: []string{"diskio/."}, packages: []string{pebble}},
	{dir: "objstore", may: []string{"perf"}, packages: []string{"github.com/minio/minio-go/v7", "golang.org/x/sys"}},
	{dir: "objstore/objstoretest", may: []string{"objstore"}},
	{dir: "netio", may: []string{"perf"}, packages: []string{"github.com/panjf2000/gnet/v2", "golang.org/x/sys", "golang.org/x/time/rate"}},
	{dir: "netio/peer", packages: []string{"github.com/klauspost/compress/zstd", "golang.org/x/sys"}},
	{dir: "netio/balance", pure: true},
	{dir: "access/certs", may: []string{"meta/config"}, packages: []string{"software.sslmate.com/src/go-pkcs12", "github.com/youmark/pkcs8",
		"github.com/pavlo-v-chernykh/keystore-go", "golang.org/x/text"}},
	{dir: "packed", may: []string{"engine/model", "engine/topicconfig", "perf"}, packages: append(codecs(), "github.com/golang/snappy")},
	{dir: "engine", may: []string{"packed", "diskio/.", "diskio/lsm", "perf"}, packages: []string{pebble + "/vfs", "golang.org/x/sync"}},
	{dir: "engine/ondisk", may: []string{"diskio/.", "engine/chunkformat", "engine/copies", "engine/model", "engine/unpacking", "perf"}},
	{dir: "engine/unpacking", may: []string{"engine/chunkformat", "engine/model", "packed"}},
	{dir: "engine/indexstore", may: []string{"diskio/.", "diskio/lsm", "engine/model", "engine/ondisk"}, packages: []string{pebble}},
	{dir: "engine/rewrite", may: []string{"packed", "diskio/.", "engine/model", "engine/ondisk", "engine/unpacking"}},
	{dir: "engine/rewrite/worker", may: []string{
		"diskio/.", "engine/compressplan", "engine/model", "engine/ondisk", "engine/rewrite", "perf/proc",
	}},
	{dir: "engine/sampling", may: []string{"engine/chunkformat", "engine/ondisk", "engine/unpacking"}},
	{dir: "engine/journal", may: []string{"diskio/.", "engine/model", "engine/ondisk", "perf"}, packages: []string{"golang.org/x/sync"}},
	{dir: "engine/inspect", may: []string{"packed", "diskio/.", "engine/indexstore", "engine/journal", "engine/model", "engine/ondisk"}},
	{dir: "engine/patch", may: []string{"engine/model", "engine/ondisk"}, pure: true},
	{dir: "engine/iosched", pure: true},
	{dir: "engine/copies", pure: true},
	{dir: "engine/epochs", may: []string{"engine/ondisk"}, pure: true},
	{dir: "engine/sparseindex", may: []string{"engine/ondisk"}},
	{dir: "engine/iosched/gate", may: []string{"diskio/.", "engine/iosched", "perf"}},
	{dir: "engine/setaside", may: []string{"diskio/.", "engine/copies", "engine/model", "engine/ondisk", "engine/patch"}},
	{dir: "engine/marks", may: []string{"engine/indexstore", "engine/logstate", "engine/model", "engine/ondisk"}},
	{dir: "engine/freespace", may: []string{"perf"}},
	{dir: "engine/removal", may: []string{"diskio/."}},
	{dir: "engine/cuttails", may: []string{"diskio/.", "engine/copies", "engine/model", "engine/ondisk", "engine/setaside"}},
	{dir: "engine/inventory", may: []string{"diskio/.", "engine/indexstore", "engine/model", "engine/ondisk"}},
	{dir: "engine/scrubplan", may: []string{"diskio/.", "engine/ondisk"}},
	{dir: "engine/readahead"},
	{dir: "engine/diskdelay"},
	{dir: "engine/writable", may: []string{"diskio/."}},
	{dir: "engine/evidence", may: []string{"diskio/.", "engine/model", "engine/ondisk"}},
	{dir: "engine/logstate", may: []string{"engine/indexstore", "engine/model", "engine/ondisk"}},
	{dir: "engine/txnindex", may: []string{"engine/indexstore", "engine/logstate", "engine/model", "engine/ondisk"}},
	{dir: "engine/producers", may: []string{"engine/indexstore", "engine/logstate", "engine/model", "engine/ondisk", "engine/txnindex"}},
	{dir: "engine/model", may: []string{"perf"}, pure: true},
	{dir: "engine/tailcache", may: []string{"perf"}},
	{dir: "engine/chunkformat", may: []string{"engine/model", "perf"}, tests: []string{"packed"},
		packages: []string{"github.com/klauspost/compress/huff0", "github.com/klauspost/compress/zstd"}, pure: true},
	{dir: "engine/chunkcache", may: []string{"engine/chunkformat", "engine/model", "perf"}},
	{dir: "engine/tierformat", may: []string{"engine/chunkformat", "engine/model", "engine/unpacking", "perf"},
		packages: []string{"github.com/klauspost/compress/zstd"}, tests: []string{"engine/ondisk", "packed"}, pure: true},
	{dir: "engine/compressplan", may: []string{"engine/topicconfig"}, pure: true},
	{dir: "engine/cutplan", may: []string{"engine/retention", "engine/topicconfig"}, pure: true},
	{dir: "engine/retention", may: []string{"engine/compressplan", "engine/topicconfig"}, pure: true},
	{dir: "engine/topicconfig", pure: true},
	{dir: "access/acl", pure: true},
	{dir: "access/audit"},
	{dir: "access/principal", pure: true},
	{dir: "access/sasl", pure: true},
	{dir: "access/scram", may: []string{"access/sasl"}, pure: true},
	{dir: "access/token", packages: []string{"github.com/go-jose/go-jose/v4"}},
	{dir: "meta", may: []string{"diskio/.", "diskio/lsm", "engine/model", "perf"},
		packages: []string{pebble, "go.etcd.io/raft/v3", "google.golang.org/protobuf"}},
	{dir: "meta/cluster", may: []string{"access/acl", "access/scram", "engine/model", "engine/tierformat", "meta/config"},
		packages: []string{"github.com/hashicorp/go-immutable-radix/v2"}, pure: true},
	{dir: "meta/controller", may: []string{"engine/model", "meta/cluster", "meta/config", "meta/placement"}, pure: true},
	{dir: "meta/placement", may: []string{"meta/cluster"}, pure: true},
	{dir: "meta/config", may: []string{"access/principal", "access/sasl", "access/scram", "engine/model", "engine/topicconfig"},
		pure: true},
	{dir: "node", may: []string{"objstore/.", "access", "packed", "netio", "engine", "meta", "perf"}},
	{dir: "node/auth", may: []string{"access", "meta/cluster", "meta/config"}},
	{dir: "node/backup", may: []string{"engine/model", "meta/.", "meta/cluster", "node/datadir", "node/membership", "objstore/.", "perf"}},
	{dir: "node/capacity", may: []string{
		"engine/.", "engine/model", "meta/cluster", "meta/config", "node/datadir", "node/rpc", "perf/forecast",
	}},
	{dir: "node/control", may: []string{"engine/.", "engine/model", "meta", "netio/peer", "node/replica", "node/rpc", "perf"},
		tests: []string{"node/membership"}},
	{dir: "node/datadir", may: []string{"diskio/.", "diskio/lsm", "engine", "meta/config"}},
	{dir: "node/healing", may: []string{"access/audit", "engine/.", "engine/model", "meta", "node/datadir", "node/rpc"}},
	{dir: "node/health", may: []string{
		"diskio/.", "engine/.", "engine/writable", "meta", "node/replica", "node/replication", "node/rpc", "node/work",
	}},
	{dir: "node/health/verdict", may: []string{"meta/cluster", "node/replica"}, pure: true},
	{dir: "node/membership", may: []string{"access/audit", "netio/peer", "meta/.", "meta/cluster", "meta/config", "node/datadir"}},
	{dir: "node/repair", may: []string{"diskio/.",
		"engine/.", "engine/copies", "engine/model", "engine/patch", "engine/setaside", "meta/cluster", "node/rpc"}},
	{dir: "node/quota", may: []string{"meta/cluster"}, pure: true},
	{dir: "node/queue", pure: true},
	{dir: "node/tier", may: []string{
		"engine/.", "engine/copies", "engine/model", "engine/patch", "engine/tierformat", "meta/cluster", "meta/config", "node/rpc", "objstore/.",
		"engine/chunkcache", "engine/chunkformat", "engine/retention", "packed", "perf",
	}, tests: []string{"objstore"}},
	{dir: "node/work"},
	{dir: "node/rpc", may: []string{"engine/model", "meta/cluster", "netio/peer", "node/work"}},
	{dir: "node/partition", may: []string{
		"access/acl", "engine/.", "engine/model", "meta/cluster", "netio/.", "node/.", "node/rpc", "node/tier",
		"node/work", "packed", "perf",
	}, tests: []string{"engine/tailcache", "meta/config", "netio/peer", "node/datadir", "node/replication"}},
	{dir: "node/replication", may: []string{
		"engine/.", "engine/model", "engine/tailcache", "meta/cluster", "meta/config", "netio/peer", "node/replica",
	}},
	{dir: "node/replica", may: []string{"engine/model", "meta/cluster", "meta/controller"}, tests: []string{"sim/anchor", "sim/overlay"},
		pure: true},
	{dir: "kafka", may: []string{"access", "packed", "node", "netio", "engine", "meta", "perf"}, packages: kmsg},
	{dir: "kafka/errcode", may: []string{"node/.", "node/replication", "engine", "meta", "kafka/fetchsession", "kafka/recordbatch"},
		packages: kmsg},
	{dir: "kafka/call", may: []string{"access/acl", "node", "engine/.", "meta/cluster", "kafka/errcode"}, packages: kmsg},
	{dir: "kafka/adminapi", may: []string{"access", "packed", "perf", "node", "engine", "meta", "kafka/call", "kafka/errcode",
		"kafka/group/."},
		packages: kmsg},
	{dir: "kafka/coordinator", may: []string{"node", "engine/.", "engine/model", "engine/retention", "meta", "perf/.", "kafka/group",
		"kafka/txn"}, packages: kmsg},
	{dir: "kafka/groupapi", may: []string{
		"access/acl", "node/.", "engine/model", "meta", "kafka/call", "kafka/coordinator", "kafka/errcode",
		"kafka/group",
	}, packages: kmsg},
	{dir: "kafka/offsetstopic", may: []string{"node", "engine/model", "meta", "kafka/group", "kafka/wire"}, packages: kmsg},
	{dir: "kafka/delivery", may: []string{
		"packed", "node", "netio/.", "engine/.", "engine/model", "meta", "perf", "kafka/group", "kafka/recordbatch",
		"kafka/fetchcodec", "kafka/sharestate",
	}},
	{dir: "kafka/sharestate", may: []string{"node", "netio/.", "engine/.", "engine/model", "meta/cluster"},
		tests: []string{"diskio/.", "meta/config", "perf"}},
	{dir: "mirror", may: []string{
		"access/acl", "node", "engine/.", "engine/model", "engine/topicconfig", "meta", "packed", "perf", "kafka/errcode",
		"kafka/group", "kafka/legacy", "kafka/recordbatch",
	}, packages: clients},
	{dir: "kafka/txnapi", may: []string{"access/acl", "node", "engine", "kafka/call", "kafka/errcode", "kafka/group", "kafka/txn"},
		packages: kmsg},
	{dir: "kafka/txn", may: []string{"engine/model"}, packages: append([]string{btree}, kmsg...), pure: true},
	{dir: "kafka/wire", pure: true},
	{dir: "kafka/layout", may: []string{"kafka/wire"}, packages: kmsg, pure: true},
	{dir: "kafka/layout/gen", packages: kmsg},
	{dir: "kafka/recordbatch", may: []string{"packed", "engine/model", "perf", "kafka/fetchcodec"}},
	{dir: "kafka/fetchcodec", may: []string{"engine/topicconfig"}, pure: true},
	{dir: "kafka/recode", may: []string{
		"packed", "perf", "engine/.", "engine/tailcache", "node/quota", "node/tier", "node/work", "kafka/fetchcodec", "kafka/recordbatch",
	}},
	{dir: "kafka/legacy", may: []string{"packed", "engine/model", "perf", "kafka/errcode", "kafka/recordbatch"}, packages: kmsg},
	{dir: "kafka/group", may: []string{"engine/model", "kafka/txn", "perf"}, packages: append([]string{btree}, kmsg...), pure: true},
	{dir: "kafka/inflight", pure: true},
	{dir: "kafka/purgatory", may: []string{"engine/model", "perf"}, pure: true},
	{dir: "kafka/fetchsession", may: []string{"engine/model", "perf"}, pure: true},
	{dir: "kafka/redirect", may: []string{"engine/model"}, pure: true},
	{dir: "kafka/group/assignor", may: []string{"engine/model"}, pure: true},
	{dir: "kafka/group/streams", may: []string{"engine/model", "kafka/group/consumer", "kafka/group/reconcile"},
		packages: kmsg, pure: true},
	{dir: "kafka/group/progress", may: []string{"engine/model", "engine/retention"}, pure: true},
	{dir: "kafka/group/reconcile", pure: true},
	{dir: "kafka/group/share", may: []string{"kafka/group/assignor", "kafka/group/consumer", "kafka/group/reconcile"},
		packages: kmsg, pure: true},
	{dir: "kafka/group/consumer", may: []string{"engine/model", "kafka/group/assignor", "kafka/group/reconcile"},
		packages: kmsg, pure: true},
	{dir: "mqtt", may: []string{"meta/cluster", "netio/.", "node/.", "node/partition", "node/rpc", "node/work", "perf/."}},
	{dir: "mqtt/client", may: mqttParts("access/acl", "mqtt/call", "mqtt/eventloop", "mqtt/fanout", "mqtt/metrics", "mqtt/offline/.",
		"mqtt/rights", "mqtt/sys", "mqtt/topics", "netio/.", "node/.", "node/auth", "node/partition", "node/quota", "node/rpc", "perf/.")},
	{dir: "mqtt/coordinator", may: mqttParts("mqtt/call", "mqtt/eventloop", "mqtt/fanout", "mqtt/metrics", "mqtt/offline/.",
		"mqtt/retained", "mqtt/rights", "mqtt/share", "mqtt/topics", "node/rpc")},
	{dir: "mqtt/retained", may: mqttParts("mqtt/call", "mqtt/eventloop", "mqtt/fanout", "mqtt/topics")},
	{dir: "mqtt/fanout", may: mqttParts("mqtt/eventloop", "mqtt/rights", "mqtt/topics", "node/partition")},
	{dir: "mqtt/rights", may: mqttParts("access/acl", "mqtt/topics", "node/.", "node/auth")},
	{dir: "mqtt/topics", may: mqttParts("access/acl", "mqtt/call", "mqtt/eventloop", "node/.", "node/partition", "node/rpc")},
	{dir: "mqtt/call", may: mqttParts("node/auth")},
	{dir: "mqtt/eventloop", may: mqttParts("mqtt/metrics", "netio/.", "node/.", "node/work", "perf/.")},
	{dir: "mqtt/metrics", may: mqttParts("mqtt/sys", "perf/.")},
	{dir: "mqtt/share", may: []string{"engine/model", "mqtt/offline/.", "mqtt/stored"}, pure: true},
	{dir: "mqtt/offline", may: []string{"engine/model", "mqtt/filter", "mqtt/session", "mqtt/stored"}, pure: true},
	{dir: "mqtt/mapping", may: []string{"engine/model", "mqtt/filter", "mqtt/packet", "mqtt/stored"}, tests: []string{"mqtt/session"},
		pure: true},
	{dir: "mqtt/stored", may: []string{"engine/model", "mqtt/packet", "mqtt/session"}, pure: true},
	{dir: "mqtt/session", may: []string{"engine/model", "meta/config", "mqtt/filter", "mqtt/packet"},
		tests: []string{"mqtt/offline", "mqtt/stored"}, pure: true},
	{dir: "mqtt/packet", pure: true},
	{dir: "mqtt/sys", pure: true},
	{dir: "mqtt/filter", packages: []string{btree}, pure: true},
	{dir: "bench", may: []string{"perf", "bench/omb", "bench/profile", "bench/sample", "bench/tune/needs", "bench/tune/search",
		"bench/volume"},
		packages: append([]string{
			"github.com/HdrHistogram/hdrhistogram-go",
			"golang.org/x/perf",
			"github.com/klauspost/compress",
			"github.com/pierrec/lz4/v4",
			"golang.org/x/sys",
		}, clients...)},
	{dir: "bench/forks", may: []string{"bench", "cmd/cli"}, packages: []string{"golang.org/x/perf"}}, // It is its own broker.
	{dir: "bench/omb", packages: []string{"go.yaml.in/yaml/v3"}, pure: true},
	{dir: "bench/sample", may: []string{"admin/recordjson", "bench/.", "bench/wire"}, packages: clients},
	{dir: "bench/tune/needs", pure: true},
	{dir: "bench/tune/search", pure: true},
	{dir: "bench/volume", packages: []string{"github.com/hanwen/go-fuse/v2", "golang.org/x/sys"}},
	{dir: "bench/profile", may: []string{"perf/proc"}, packages: []string{"golang.org/x/exp/trace"}},
	{dir: "cmd", may: []string{
		"objstore/.", "packed", "access", "perf", "diskio/.", "netio", "engine", "meta", "node", "kafka", "mqtt",
		"mirror", "admin", "bench", "cmd", "sim",
	}, packages: append([]string{
		"github.com/spf13/cobra", "github.com/spf13/pflag", "github.com/coreos/go-systemd",
		"github.com/prometheus", "golang.org/x/sys", "golang.org/x/term", "golang.org/x/text"}, clients...),
		tests: []string{"test/brokertest"}},
	{dir: "cmd/broker", may: []string{
		"objstore/.", "packed", "access", "perf", "diskio/.", "netio", "engine", "meta", "node", "kafka", "mqtt",
		"mirror", "admin", "cmd",
	}, packages: append([]string{"github.com/prometheus", "golang.org/x/sys"}, clients...), tests: []string{"test/brokertest"}},
	{dir: "admin", may: []string{
		"objstore/.", "packed", "access", "perf", "netio", "engine", "meta", "node", "kafka", "mqtt", "mirror/.", "admin/census",
	}, packages: append([]string{"github.com/prometheus", "golang.org/x/sys", "golang.org/x/text"}, clients...)},
	{dir: "admin/census", may: []string{"engine", "kafka/.", "meta", "mqtt/.", "netio/.", "node/.", "perf/diagnosis"}},
	{dir: "admin/schemas", packages: []string{"github.com/twmb/avro", "github.com/bufbuild/protocompile", "google.golang.org/protobuf"}},
	{dir: "admin/serdes", pure: true},
	{dir: "admin/search", packages: []string{"github.com/tidwall/gjson"}, pure: true},
	{dir: "admin/recordjson", may: []string{"admin/schemas/.", "admin/search", "admin/serdes"}, packages: clients},
	{dir: "mirror/verify", packages: clients}, // shares no code with the mirror that it checks
	{dir: "cmd/cli/base", may: []string{"cmd/owner", "meta/config"},
		packages: append([]string{"github.com/spf13/cobra", "golang.org/x/sys", "golang.org/x/term"}, kmsg...)},
	{dir: "cmd/cli/remote", may: []string{
		"access/scram", "cmd/cli/base", "cmd/clientconfig", "cmd/doctor", "kafka/adminapi", "meta/config", "netio/.", "node/.", "node/datadir",
	}, packages: append([]string{"github.com/spf13/cobra"}, clients...)},
	{dir: "cmd/cli/strimzi", may: []string{"access/acl", "access/scram", "meta/cluster"}, packages: []string{"go.yaml.in/yaml/v3"},
		pure: true},
	{dir: "test", may: []string{
		"objstore", "access", "packed", "perf", "diskio", "netio", "engine", "meta", "node", "kafka", "mqtt", "mirror",
		"admin", "bench", "cmd", "sim",
	}, packages: append([]string{"github.com/prometheus", "github.com/coreos/go-systemd"}, clients...)},
	{dir: "test/brokertest", may: []string{
		"objstore", "access", "packed", "perf", "diskio", "netio", "engine", "meta", "node", "kafka", "mqtt", "cmd", "sim",
	}, packages: append(codecs(), clients...)},
	{dir: "test/lab", may: []string{"netio/peer", "test/brokertest"},
		packages: append([]string{"golang.org/x/net/dns/dnsmessage", "golang.org/x/sys"}, clients...)},
	{dir: "test/checker", may: []string{"mqtt/packet", "test/brokertest", "test/lab"}, packages: clients},
	{dir: "packaging/roots", packages: []string{"golang.org/x/crypto/x509roots/fallback"}},
	{dir: "", packages: nil},
}

const (
	pebble = "github.com/cockroachdb/pebble/v2"
	btree  = "github.com/RaduBerinde/btreemap"
)

var (
	kmsg    = []string{"github.com/twmb/franz-go/pkg/kmsg", "github.com/twmb/franz-go/pkg/kerr", "github.com/twmb/franz-go/pkg/kversion"}
	clients = []string{"github.com/twmb/franz-go"}
	// testPackages are third-party packages that any test may import; testMay lists the directories of test doubles.
	testPackages = []string{"go.uber.org/goleak", "github.com/gorilla/websocket",
		"github.com/cockroachdb/datadriven", "github.com/anishathalye/porcupine", "go.yaml.in/yaml/v3",
		"github.com/eclipse/paho.golang", "github.com/eclipse/paho.mqtt.golang", "golang.org/x/net/dns/dnsmessage",
		"github.com/twmb/franz-go", pebble, "github.com/klauspost/compress", "github.com/pierrec/lz4/v4", "golang.org/x/sys"}
	testMay = []string{"access/certs/certstest", "objstore", "diskio", "perf"}
	// impure lists the imports that are forbidden to a pure package.
	impure = []string{"os", "net/http", "net/rpc", "syscall", "io/fs", "database", "golang.org/x/sys", "millrace/internal/sys"}
)

// codecs are the compression libraries.
func codecs() []string {
	return []string{"github.com/klauspost/compress", "github.com/pierrec/lz4/v4"}
}

// mqttParts returns the imports of a part of the MQTT server: the given ones, and the pure types that all parts may use.
func mqttParts(dirs ...string) []string {
	return append(dirs, "engine/model", "meta/cluster", "meta/config", "mqtt/filter", "mqtt/mapping", "mqtt/packet", "mqtt/session",
		"mqtt/stored")
}

// repository is the root of the source tree. All paths in these tests are relative to it.
var repository = os.DirFS("../..")

// source is one parsed Go file.
type source struct {
	name string // slash-separated path from the root
	dir  string
	test bool
	file *ast.File
}

// sources returns every Go file below the root. The tests share them, and must not change them.
func sources(t *testing.T) (*token.FileSet, []source) {
	t.Helper()
	all, err := parsedOnce()
	if err != nil {
		t.Fatal(err)
	}
	return positions, all
}

var (
	positions  = token.NewFileSet()
	parsedOnce = sync.OnceValues(parseSources)
)

// parseSources opens the files itself so that go test invalidates its cached result when a file or a directory changes, which it
// would not do for the output of `go list`.
func parseSources() (all []source, err error) {
	err = fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := entry.Name()
		if entry.IsDir() {
			if name != "." && (strings.HasPrefix(base, ".") || base == "testdata" ||
				base == "node_modules" || base == "bin" || base == "data" || base == "tmp") {
				return fs.SkipDir
			}
			if name != "." && exists(path.Join(name, "go.mod")) {
				return fs.SkipDir // a module of its own, with its own dependencies
			}
			return nil
		}
		if !strings.HasSuffix(base, ".go") {
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := path.Dir(name)
		if dir == "." {
			dir = ""
		}
		all = append(all, source{name: name, dir: dir, test: strings.HasSuffix(base, "_test.go"), file: parsed})
		return nil
	})
	return all, err
}

func exists(name string) bool {
	_, err := fs.Stat(repository, path.Clean(name))
	return err == nil
}

// TestTidyImports enforces the table of rooms.
func TestTidyImports(t *testing.T) {
	_, all := sources(t)
	for _, s := range all {
		for _, spec := range s.file.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value)
			if rule := refuses(roomOf(s.dir), s, imported); rule != "" {
				t.Errorf("%s imports %s: %s", s.name, imported, rule)
			}
		}
	}
}

// TestTidyTable tests the table itself, by checking that forbidden imports are refused.
func TestTidyTable(t *testing.T) {
	f := func(file, imported string, allowed bool) {
		t.Helper()
		s := source{name: file, dir: path.Dir(file), test: strings.HasSuffix(file, "_test.go")}
		if rule := refuses(roomOf(s.dir), s, imported); (rule == "") != allowed {
			t.Errorf("%s imports %s: got rule %q, want allowed %v", file, imported, rule, allowed)
		}
	}
	f("kafka/a.go", "millrace/engine", true)
	f("kafka/a.go", "millrace/engine/model", true)
	f("kafka/a.go", "millrace/diskio", false)
	f("kafka/a.go", "github.com/panjf2000/gnet/v2", false)
	f("kafka/a.go", "github.com/twmb/franz-go/pkg/kgo", false)
	f("kafka/a_test.go", "github.com/twmb/franz-go/pkg/kgo", true)
	f("kafka/a.go", "go.etcd.io/raft/v3", false)
	f("kafka/a.go", "unsafe", false)
	f("kafka/purgatory/a.go", "net/http", false)
	f("kafka/purgatory/a.go", "os", false)
	f("kafka/purgatory/a.go", "millrace/engine", false)
	f("engine/a.go", "millrace/kafka", false)
	f("engine/a.go", "millrace/meta/config", false)
	f("engine/a.go", "millrace/diskio/disktest", false)
	f("engine/a_test.go", "millrace/diskio/disktest", true)
	f("engine/a.go", "github.com/cockroachdb/pebble/v2/vfs", true)
	f("engine/model/a.go", "millrace/engine", false)
	f("meta/a.go", "millrace/engine/model", true)
	f("meta/a.go", "millrace/engine", false)
	f("meta/a.go", "millrace/meta/cluster", true)
	f("meta/cluster/a.go", "go.etcd.io/raft/v3", false)
	f("mqtt/a.go", "millrace/node/partition", true)
	f("mqtt/a.go", "millrace/netio/peer", false)
	f("mqtt/a.go", "millrace/packed", false)
	f("mqtt/a.go", "millrace/engine", false)
	f("mqtt/client/a.go", "millrace/mqtt/coordinator", false)
	f("mqtt/coordinator/a.go", "millrace/mqtt/client", false)
	f("mqtt/topics/a.go", "millrace/mqtt/fanout", false)
	f("mqtt/offline/a.go", "millrace/mqtt/topics", false)
	f("node/partition/a.go", "millrace/mqtt", false)
	f("node/a.go", "millrace/kafka", false)
	f("node/a_test.go", "millrace/kafka", false)
	f("engine/a.go", "millrace/node", false)
	f("netio/a.go", "millrace/kafka", false)
	f("perf/a.go", "millrace/diskio", false)
	f("perf/a.go", "unsafe", true)
	f("diskio/a.go", "C", false)
	f("bench/a.go", "millrace/engine", false)
	f("cmd/cli/a.go", "github.com/spf13/cobra", true)
	f("cmd/cli/a.go", "go.etcd.io/raft/v3", false)
	f("netio/a.go", "millrace/cmd/cli", false)
	f("engine/a.go", "millrace/internal/fifo", true)
	f("internal/logs/a.go", "millrace/meta/config", false)
	f("kafka/a.go", "millrace/mirror", false)
	f("admin/a.go", "millrace/bench/wire", false)
	f("cmd/broker/a.go", "millrace/bench", false)
	f("cmd/cli/a.go", "millrace/test/brokertest", false)
}

// refuses returns the rule that an import breaks, or "".
func refuses(r room, s source, imported string) string {
	switch {
	case imported == "C":
		return "cgo is not used here"
	case imported == "unsafe" && !anyInside([]string{"diskio", "perf", "internal/sys", "sim/kernel", "test/guest"}, s.dir):
		return "unsafe belongs to diskio, perf and the doors to the kernel"
	case r.pure && !s.test && anyPrefix(impure, imported):
		return r.dir + " only decides: no file, socket or clock of its own"
	}
	if local, ok := strings.CutPrefix(imported, "millrace/"); ok {
		return refusesLocal(r, s, local)
	}
	if first, _, _ := strings.Cut(imported, "/"); !strings.Contains(first, ".") {
		return "" // the standard library
	}
	if anyPrefix(r.packages, imported) || s.test && anyPrefix(testPackages, imported) {
		return ""
	}
	return fmt.Sprintf("%s may import of others only %s", name(r), list(r.packages))
}

func refusesLocal(r room, s source, local string) string {
	if s.dir != "" && inside(local, s.dir) {
		return "" // a package may import its own subdirectories
	}
	if inside(local, "internal") {
		return "" // These helpers import no room, so every room may import them.
	}
	if s.test && (anyInside(testMay, local) || anyInside(r.tests, local) || inside(local, r.dir)) {
		return ""
	}
	for _, may := range r.may {
		if exact, ok := strings.CutSuffix(may, "/."); ok {
			if local == exact {
				return ""
			}
		} else if inside(local, may) {
			return ""
		}
	}
	if inside(local, r.dir) && r.dir != "" && roomOf(local).dir == r.dir {
		return ""
	}
	return fmt.Sprintf("%s may import of this module only %s", name(r), list(r.may))
}

func roomOf(dir string) room {
	best := rooms[len(rooms)-1]
	for _, r := range rooms {
		if inside(dir, r.dir) && len(r.dir) > len(best.dir) {
			best = r
		}
	}
	return best
}

func inside(dir, of string) bool {
	return dir == of || strings.HasPrefix(dir, of+"/") || of == ""
}

func anyInside(of []string, dir string) bool {
	for _, o := range of {
		if inside(dir, o) {
			return true
		}
	}
	return false
}

func anyPrefix(prefixes []string, imported string) bool { return anyInside(prefixes, imported) }

func name(r room) string {
	if r.dir == "" {
		return "the root"
	}
	return r.dir
}

func list(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return strings.Join(names, ", ")
}

var (
	// clocks lists the functions of package time that use the clock.
	clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Sleep", "Tick"}
	// addresses lists the names in package net that only parse or format addresses.
	addresses = []string{"SplitHostPort", "JoinHostPort", "ParseIP", "ParseCIDR", "IP", "AddrError"}
)

// TestTidyPure keeps goroutines and the clock out of pure packages.
func TestTidyPure(t *testing.T) {
	set, all := sources(t)
	for _, s := range all {
		if r := roomOf(s.dir); !r.pure || s.test {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: %s only decides and starts no goroutine", set.Position(n.Pos()), s.dir)
			case *ast.SelectorExpr:
				x, ok := n.X.(*ast.Ident)
				switch {
				case ok && x.Name == "time" && slices.Contains(clocks, n.Sel.Name):
					t.Errorf("%s: %s only decides: the time comes in as an argument", set.Position(n.Pos()), s.dir)
				case ok && x.Name == "net" && !slices.Contains(addresses, n.Sel.Name):
					t.Errorf("%s: %s only decides and opens no socket", set.Position(n.Pos()), s.dir)
				}
			}
			return true
		})
	}
}

// waysToAShard are the methods and fields of node.Node through which a package gets an engine.Shard without importing engine.
var waysToAShard = []string{"Lookup", "CachedLookup", "Replica", "NewInbox", "AddSink", "Dirs"}

// TestTidyMQTTTouchesNoShard leaves node/partition as MQTT's only way to a log.
func TestTidyMQTTTouchesNoShard(t *testing.T) {
	set, all := sources(t)
	for _, s := range all {
		if !inside(s.dir, "mqtt") || s.test {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && slices.Contains(waysToAShard, sel.Sel.Name) {
				t.Errorf("%s: %s leads to an engine.Shard: use node/partition", set.Position(n.Pos()), sel.Sel.Name)
			}
			return true
		})
	}
}

// TestTidyState forbids init functions and mutable package variables: a variable is set where it is declared and never again.
// Tests, packages of test doubles and the simulation are exempt.
func TestTidyState(t *testing.T) {
	set, all := sources(t)
	variables := map[string]map[string]bool{} // by directory and package
	free := func(s source) bool { return s.test || strings.HasSuffix(s.dir, "test") || inside(s.dir, "sim") }
	for _, s := range all {
		if free(s) {
			continue
		}
		for _, decl := range s.file.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				if d.Recv == nil && d.Name.Name == "init" {
					t.Errorf("%s: no init functions: wire it where it is used", set.Position(d.Pos()))
				}
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					v, ok := spec.(*ast.ValueSpec)
					if !ok || d.Tok != token.VAR {
						continue
					}
					if what := stateful(d, v); what != "" {
						t.Errorf("%s: package variable %s %s", set.Position(v.Pos()), v.Names[0].Name, what)
					}
					key := s.dir + " " + s.file.Name.Name
					if variables[key] == nil {
						variables[key] = map[string]bool{}
					}
					for _, n := range v.Names {
						variables[key][n.Name] = true
					}
				}
			}
		}
	}
	for _, s := range all {
		if free(s) {
			continue
		}
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
				checkAssignments(t, set, f, variables[s.dir+" "+s.file.Name.Name])
			}
		}
	}
}

// stateful returns the reason why a package variable is mutable state: it is declared without a value, or its type exists to be
// modified.
func stateful(d *ast.GenDecl, v *ast.ValueSpec) string {
	embedded := d.Doc != nil && strings.Contains(commentText(d.Doc), "//go:embed") ||
		v.Doc != nil && strings.Contains(commentText(v.Doc), "//go:embed")
	// A fixed-size array without a value is a read-only block of zeros.
	array, ok := v.Type.(*ast.ArrayType)
	zeros := ok && array.Len != nil
	if len(v.Values) == 0 && !embedded && !zeros {
		return "has no value where it is declared, so it is state: keep it in a struct"
	}
	found := ""
	ast.Inspect(v, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			x, ok := sel.X.(*ast.Ident)
			if ok && (x.Name == "sync" || x.Name == "atomic") && !strings.HasPrefix(sel.Sel.Name, "Once") {
				found = "is state (" + x.Name + "." + sel.Sel.Name + "): keep it in a struct"
			}
		}
		_, function := n.(*ast.FuncLit)
		return !function
	})
	return found
}

func commentText(group *ast.CommentGroup) string {
	var b strings.Builder
	for _, c := range group.List {
		b.WriteString(c.Text + "\n")
	}
	return b.String()
}

// checkAssignments reports assignments to a package variable. Names that the function itself defines are assumed to be local.
func checkAssignments(t *testing.T, set *token.FileSet, f *ast.FuncDecl, variables map[string]bool) {
	own := map[string]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			if n.Tok == token.DEFINE {
				for _, e := range n.Lhs {
					own[root(e)] = true
				}
			}
		case *ast.ValueSpec:
			for _, id := range n.Names {
				own[id.Name] = true
			}
		case *ast.Field:
			for _, id := range n.Names {
				own[id.Name] = true
			}
		case *ast.RangeStmt:
			if n.Tok == token.DEFINE {
				own[root(n.Key)] = true
				own[root(n.Value)] = true
			}
		}
		return true
	})
	report := func(e ast.Expr) {
		if n := root(e); variables[n] && !own[n] {
			t.Errorf("%s: package variable %s is changed: keep state in a struct", set.Position(e.Pos()), n)
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			if n.Tok != token.DEFINE {
				for _, e := range n.Lhs {
					report(e)
				}
			}
		case *ast.IncDecStmt:
			report(n.X)
		}
		return true
	})
}

// root is the variable that an assignable expression starts with.
func root(e ast.Expr) string {
	for {
		switch x := e.(type) {
		case *ast.Ident:
			return x.Name
		case *ast.IndexExpr:
			e = x.X
		case *ast.SelectorExpr:
			e = x.X
		case *ast.StarExpr:
			e = x.X
		case *ast.ParenExpr:
			e = x.X
		case *ast.SliceExpr:
			e = x.X
		default:
			return ""
		}
	}
}
