package access

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// needed lists the API keys whose brokertest.Minimal request needs each set of permissions. It is written independently of the
// broker's table.
var needed = map[string][]int16{
	"":                          {17, 18, 36, 60, 16, 66}, // the last two filter their lists
	"read topic":                {1, 8, 28, 47, 61, 78, 91, 92},
	"write topic":               {0, 24},
	"write transactional_id":    {24, 25, 26, 28},
	"describe transactional_id": {65},
	"create topic":              {19},
	"delete topic":              {20, 21},
	"alter topic":               {37},
	"describe topic":            {2, 3, 9, 23, 75, 76, 90},
	"describe_configs topic":    {32},
	"alter_configs topic":       {33, 44},
	"read group":                {8, 11, 12, 13, 14, 25, 28, 68, 76, 78, 79, 88, 91, 93},
	"describe group":            {9, 10, 15, 69, 77, 89, 90},
	"delete group":              {42, 47, 92},
	"idempotent_write cluster":  {22},
	"describe cluster":          {29, 35, 46, 50, 55},
	"alter cluster":             {27, 30, 31, 34, 43, 45, 51, 57, 64},
	"describe_configs cluster":  {48, 74},
	"alter_configs cluster":     {49},
}

// refusedFor returns the resource type on which a response reports a missing permission.
func refusedFor(response kmsg.Response) string {
	if dirs, ok := response.(*kmsg.DescribeLogDirsResponse); ok && dirs.Version < 3 && len(dirs.Dirs) == 0 {
		return "cluster"
	}
	for _, code := range codesIn(reflect.ValueOf(response)) {
		if code >= 29 && code <= 31 {
			return []string{"topic", "group", "cluster"}[code-29]
		} else if code == 53 {
			return "transactional_id"
		}
	}
	return ""
}

// Every version of every advertised API is sent with no permissions, with exactly those that it needs, and with each of them
// missing in turn.
func TestS32S48S59EveryAPINeedsItsRight(t *testing.T) {
	f := start(t, "group.initial.rebalance.delay.ms=0")
	topic, alice := f.topic("t"), f.as("alice")
	for key, span := range alice.Versions() {
		var rights []string
		for right, keys := range needed {
			if slices.Contains(keys, key) {
				rights = append(rights, right)
			}
		}
		if len(rights) == 0 {
			t.Fatalf("%s is advertised, and this test does not know its right", kmsg.NameForKey(key))
		}
		if key == 24 {
			span[1] = 3 // see TestBrokersVersionsOfAddPartitionsNeedClusterAction
		}
		try := func(missing string, rules ...string) {
			f.only(rules...)
			_, want, _ := strings.Cut(missing, " ")
			for version := span[0]; version <= span[1]; version++ {
				req := brokertest.Minimal(key, version, topic)
				if deletion, ok := req.(*kmsg.OffsetDeleteRequest); ok { // topics are answered only for a group that exists
					minimal(f.root, 8, 8, topic)
					deletion.Group = topic.Name
					deletion.Topics = []kmsg.OffsetDeleteRequestTopic{{
						Topic:      topic.Name,
						Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1),
					}}
				}
				if key == 20 && missing != "" { // A client that may describe a topic is told that it does not exist.
					req = brokertest.DeleteTopicsRequest(topic.Name)
				}
				if key == 92 {
					minimal(f.root, 91, 0, topic)
				}
				if got := refusedFor(alice.Request(req, version)); got != want {
					t.Errorf("%s v%d under %q: refused for %q, want %q", kmsg.NameForKey(key), version, rules, got, want)
				}
			}
		}
		order := func(right string) int { // the order in which the broker checks
			_, resource, _ := strings.Cut(right, " ")
			return slices.Index([]string{"transactional_id", "group", "topic"}, resource)
		}
		slices.SortFunc(rights, func(a, b string) int { return order(a) - order(b) })
		try(rights[0])
		if rights[0] == "" {
			continue
		}
		try("", rights...)
		for _, right := range rights {
			others := []string{"all group", "all cluster", "all topic", "all transactional_id", "!" + right}
			if key == 22 {
				others = append(others, "!write topic")
			} else if key == 27 {
				others = append(others, "!cluster_action cluster")
			}
			try(right, others...)
		}
	}
}

func TestBrokersVersionsOfAddPartitionsNeedClusterAction(t *testing.T) {
	f := start(t)
	topic, alice := f.topic("t"), f.as("alice")
	f.only("all topic", "all transactional_id")
	f.equal(refusedFor(minimal(alice, 24, 4, topic)), "cluster")
	f.only("cluster_action cluster")
	f.equal(refusedFor(minimal(alice, 24, 5, topic)), "")
}

func TestTransactionalProducerNeedsWriteOnItsID(t *testing.T) {
	f := start(t)
	f.only("all topic", "write transactional_id")
	x := f.as("alice").NewTransactor(f.topic("t"))
	f.equal(x.Produce(12, "a"), 0)
	f.only("all topic")
	f.equal([]int16{x.Produce(12, "b"), x.End(5, true), x.Init(1000)}, []int16{53, 53, 53})
}

// A client without permissions must get the same bytes whether or not the topic and the group exist.
func TestResponsesDoNotTellWhatExists(t *testing.T) {
	f := start(t)
	alice, named := f.as("alice"), brokertest.Topic{Name: "t", ID: [16]byte{1}}
	ask := func() map[[2]int16]string {
		responses := map[[2]int16]string{}
		for key, span := range alice.Versions() {
			for version := span[1]; version >= span[0]; version-- {
				req := brokertest.Minimal(key, version, named)
				if key == 1 {
					req = brokertest.FetchRequest(version, 0, named, brokertest.FetchFrom{},
						brokertest.FetchFrom{}, brokertest.FetchFrom{Partition: 9})
				}
				responses[[2]int16{key, version}] = string(alice.Request(req, version).AppendTo(nil))
			}
		}
		return responses
	}
	before := ask()
	f.topic("t-new")
	f.topic("t-missing")
	commit := brokertest.Minimal(8, 8, f.topic("t")).(*kmsg.OffsetCommitRequest)
	commit.Topics[0].Partitions[0].Metadata = new("private")
	f.codes(f.root.Request(commit, 8), 0)
	for api, after := range ask() {
		if after != before[api] {
			t.Errorf("%s v%d: %q became %q", kmsg.NameForKey(api[0]), api[1], before[api], after)
		}
	}
	f.only("read topic")
	for version := int16(1); version <= 9; version++ {
		f.equal(strings.Contains(string(minimal(alice, 9, version, named).AppendTo(nil)), "private"), false)
	}
}
