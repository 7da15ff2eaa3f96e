package settings

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"millrace/meta/config"
	"millrace/node/datadir"
)

// sparePeerPort is the peer port that is recommended for a file from ZooKeeper's time. Such files often give 9093, the
// default, to the clients of their second broker.
const sparePeerPort = "9645"

// checkZooKeeper refuses the first start of a broker that expects to meet others in ZooKeeper. Each of them would found a
// cluster of its own and look healthy, and clusters cannot be merged later.
func checkZooKeeper(merged config.Settings) error {
	quorum := merged["controller.quorum.bootstrap.servers"].Value + merged["controller.quorum.voters"].Value
	if merged["zookeeper.connect"].Value == "" || quorum != "" || hasData(merged) {
		return nil
	}
	sign := signOfOthers(merged)
	if sign == "" {
		return nil
	}
	alone := "KAFKA_ZOOKEEPER_CONNECT"
	if variable, ok := strings.CutPrefix(merged["zookeeper.connect"].Origin, "environment "); ok {
		alone = variable
	}
	if hasSecret(merged) {
		alone += " and the cluster secret"
	}
	return fmt.Errorf("%s suggests several brokers, but they do not find each other through ZooKeeper, so each would run alone.\n"+
		"Give every broker the same two variables, with the names of your brokers' services and the output of `openssl rand -hex 32`:\n"+
		"  KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: %s\n  MILLRACE_CLUSTER_SECRET: SECRET\n"+
		"If this is the only broker, remove %s instead", sign, examplePeers(merged), alone)
}

// checkPeerPort refuses a list of peers that gives this broker the port of one of its client listeners. The broker would take
// the port for its peers, and then blame another process for holding it.
func checkPeerPort(merged config.Settings) error {
	const servers = "controller.quorum.bootstrap.servers"
	peers, _ := config.ParsePeerAddresses(merged[servers].Value) // ParseBroker reports its faults.
	clients, bound := clientListeners(merged), strings.ToUpper(merged["listeners"].Value)
	if merged["millrace.cluster.listen"].Value != "" || len(clients) < strings.Count(bound, "://") {
		return nil // The peer listener is explicit.
	}
	for _, peer := range peers {
		host, port, _ := net.SplitHostPort(peer)
		own := !config.IsLoopback(host) && strings.Contains(strings.ToLower(merged["advertised.listeners"].Value), "://"+host+":")
		for _, l := range clients {
			everywhere := strings.Contains(bound, l.name+"://:") || strings.Contains(bound, l.name+"://0.0.0.0:")
			if own && everywhere && l.port == port {
				return fmt.Errorf("%s: this broker serves clients on port %s (listener %s), so %s cannot be its address for peers: "+
					"give every broker a list with a port that no listener uses, such as %s:%s",
					merged[servers].Origin, port, l.name, peer, host, sparePeerPort)
			}
		}
	}
	return nil
}

func hasSecret(merged config.Settings) bool {
	return merged["millrace.cluster.secret"].Value+merged["millrace.cluster.secret.file"].Value != ""
}

// hasData reports whether a broker has started on one of the data directories.
func hasData(merged config.Settings) bool {
	dirs := strings.Split(merged["log.dirs"].Value, ",")
	if _, set := merged["log.dirs"]; !set {
		dirs = []string{config.BrokerDefinition("log.dir").Default}
		if s, set := merged["log.dir"]; set {
			dirs = []string{s.Value}
		}
	}
	return slices.ContainsFunc(dirs, func(dir string) bool {
		dir = strings.TrimSpace(dir)
		_, state := os.Stat(filepath.Join(datadir.FirstOf(dir), datadir.StateName))
		return state == nil || datadir.OfMember(dir)
	})
}

// signOfOthers returns what in the settings of one broker shows that there are more, or "".
func signOfOthers(merged config.Settings) string {
	const offsetsFactor = "offsets.topic.replication.factor"
	for _, name := range []string{offsetsFactor, "default.replication.factor", "transaction.state.log.replication.factor"} {
		if n, _ := strconv.Atoi(merged[name].Value); n > 1 {
			return fmt.Sprintf("%s=%d", name, n)
		}
	}
	topics, _ := config.ParseBootstrapTopics(merged[config.BootstrapTopicsName].Value) // ParseBroker reports its faults.
	if i := slices.IndexFunc(topics, func(t config.BootstrapTopic) bool { return t.ReplicationFactor > 1 }); i >= 0 {
		return fmt.Sprintf("topic %s with %d replicas", topics[i].Name, topics[i].ReplicationFactor)
	}
	id, err := strconv.Atoi(merged["broker.id"].Value)
	stem, number := numberedHost(merged)
	switch {
	case hasSecret(merged):
		return "the cluster secret"
	case id == 2 || id == 3: // Single brokers have the id 0 or 1, or an arbitrary one.
		return fmt.Sprintf("broker.id=%d", id)
	case stem != "" && (err != nil || id == number) && (number > 1 || merged[offsetsFactor].Value != "1"):
		// Kafka's default of three replicas for offsets does not work on a single broker, whose file therefore lowers it.
		return fmt.Sprintf("the advertised name %s%d", stem, number)
	}
	return ""
}

// numberedHost returns the parts of the first advertised host that is a name like kafka2. stem is empty if there is none.
func numberedHost(merged config.Settings) (stem string, number int) {
	m := regexp.MustCompile(`://([A-Za-z][A-Za-z_-]*)(\d):`).FindStringSubmatch(merged["advertised.listeners"].Value)
	if m == nil {
		return "", 0
	}
	number, _ = strconv.Atoi(m[2])
	return m[1], number
}

// examplePeers guesses the list of peers from this broker's name.
func examplePeers(merged config.Settings) string {
	stem, number := numberedHost(merged)
	if stem == "" {
		stem, number = "kafka", 1
	}
	first := min(number, 1)
	var peers []string
	for n := first; n <= max(first+2, number); n++ {
		peers = append(peers, fmt.Sprintf("%s%d:%s", stem, n, sparePeerPort))
	}
	return strings.Join(peers, ",")
}
