package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Notice says that a setting is not used as it was written or, with Literal, probably not as it was meant. It never
// contains a sensitive value.
type Notice struct {
	Name, Origin string
	Text         string
	Literal      bool
}

// String returns the notice as one line.
func (n Notice) String() string { return fmt.Sprintf("%s (%s): %s", n.Name, n.Origin, n.Text) }

func (p *brokerParser) notice(name, text string) {
	p.notices = append(p.notices, Notice{Name: clip(name), Origin: p.settings[name].Origin, Text: text})
}

// Inactive returns, in order, the names of the settings that are set and have no meaning here.
func (b *Broker) Inactive() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.settings)), func(name string) bool {
		d := BrokerDefinition(name)
		return d == nil || d.Standing != NoMeaning
	})
}

// ReplicaShortage explains why this number of brokers is too small for the default replication factor, or returns "" if it
// suffices.
func (b *Broker) ReplicaShortage(brokers int) string {
	if int(b.DefaultReplicationFactor) <= brokers {
		return ""
	}
	return fmt.Sprintf("default.replication.factor is %d, but the number of brokers is %d: add brokers, "+
		"restart with default.replication.factor=%[2]d, or create each topic with replication factor %[2]d",
		b.DefaultReplicationFactor, brokers)
}

// whyIgnored returns the notice for a name that is not in the table, or "" if the name must prevent startup.
func whyIgnored(name string, s Setting) string {
	switch {
	case s.Remark != "":
		return s.Remark
	case name == "zookeeper.connect":
		return "ignored: no ZooKeeper is needed; brokers that shared one form a cluster through " + bootstrapServers + " (--cluster)"
	case strings.HasPrefix(name, "zookeeper."):
		return "ignored: no ZooKeeper is needed"
	// A setting is lenient if other programs also write to its source.
	case !s.Lenient || protects(name):
		return ""
	}

	switch name {
	case "port", "host.name", "listen":
		return "ignored: the setting for this is listeners"
	case "advertised.port", "advertised.host.name", "advertise":
		return "ignored: the setting for this is advertised.listeners"
	case "data.dir":
		return "ignored: the setting for this is log.dirs"
	}
	if d := misspelled(name); d != nil {
		return "ignored: unknown setting; did you mean " + d.Name + "?"
	}
	return "ignored: unknown setting"
}

// protects reports whether a name looks like a security setting, judging by its first word, its similarity to a known one, or
// the setting after listener.name.NAME. Ignoring such a name could leave the broker more open than its operator believes.
func protects(name string) bool {
	isSecurity := func(word string) bool { return slices.Contains(strings.Fields(securityWords), word) }
	if _, setting := ofListener(name); setting != "" {
		return slices.ContainsFunc(wordsOf(setting), isSecurity)
	}
	if d := misspelled(name); d != nil && slices.ContainsFunc(wordsOf(d.Name), isSecurity) {
		return true
	}

	words := wordsOf(name)
	if len(words) > 0 && (words[0] == "kafka" || words[0] == "millrace") {
		words = words[1:]
	}
	isForeign := func(known string) bool { return strings.HasPrefix(name+".", known+".") }
	switch {
	case len(words) == 0, slices.ContainsFunc(strings.Fields(foreignSecurity), isForeign):
		return false
	case words[0] == "listener", words[0] == "listeners", words[0] == "allow":
		return slices.ContainsFunc(words, isSecurity)
	}
	// Names that begin with "secret" or "token" are likely to be other programs' environment variables.
	return isSecurity(words[0]) && words[0] != "secret" && words[0] != "token"
}

const securityWords = "ssl tls sasl security authorizer authorization acl acls principal reauth secret token super audit"

// foreignSecurity lists names and name prefixes that look like security settings but are harmless. Kafka's clients, container
// images and distributions leave them in a broker's file.
const foreignSecurity = `security.protocol sasl.mechanism sasl.server.authn authorizer.zookeeper
ssl.keystore.filename ssl.keystore.credentials ssl.key.credentials ssl.truststore.filename ssl.truststore.credentials`

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == '.' || r == '_' || r == '-' })
}

// misspelled returns the nearest setting within two edits, with or without the prefix that the environment may omit.
func misspelled(name string) (nearest *Definition) {
	name = strings.ToLower(name)
	least := 3
	for _, d := range BrokerDefinitions() {
		n := min(editDistance(name, d.Name, least), editDistance(name, strings.TrimPrefix(d.Name, "millrace."), least))
		if n < least {
			nearest, least = d, n
		}
	}
	return nearest
}
