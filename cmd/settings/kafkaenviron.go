package settings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"millrace/access/sasl"
	"millrace/internal/textfile"
	"millrace/meta/config"
)

// The container images of Apache Kafka and Confluent read the setting a.b from KAFKA_A_B; Bitnami's reads it from
// KAFKA_CFG_A_B.

const (
	kafkaPrefix   = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
	secretsDir    = "/etc/kafka/secrets"
)

// variables holds the environment variables that begin with KAFKA_. Each is removed once it has been interpreted.
type variables map[string]string

func kafkaVariables(environ []string) variables {
	found := variables{}
	for _, pair := range environ {
		if name, value, _ := strings.Cut(pair, "="); strings.HasPrefix(name, kafkaPrefix) && !foreign(pair) {
			found[name] = strings.TrimSpace(value)
		}
	}
	return found
}

// take removes a variable, and returns it as a setting.
func (v variables) take(name string) config.Setting {
	defer delete(v, name)
	return config.Setting{Value: v[name], Origin: "environment " + name, Lenient: true}
}

// settingName reads _ as a dot, __ as an underscore and ___ as a hyphen.
func settingName(variable string) string {
	rest, ok := strings.CutPrefix(variable, bitnamiPrefix)
	if !ok {
		rest = strings.TrimPrefix(variable, kafkaPrefix)
	}
	name := strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(rest))
	return strings.NewReplacer(".scram.sha.256.", ".scram-sha-256.", ".scram.sha.512.", ".scram-sha-512.").Replace(name)
}

// isForLauncher reports whether a variable configures Java, logging, an image's scripts or a login between Kafka's own nodes.
func isForLauncher(variable string) bool {
	return regexp.MustCompile(`^KAFKA_((\w+_)?OPTS|(JMX|LOG4J|TOOLS_LOG4J|ZOOKEEPER_TLS)_\w+|` +
		`(INTER_BROKER|CONTROLLER|ZOOKEEPER)_(USER|PASSWORD)(_FILE)?|` +
		`VERSION|HOME|DEBUG|ENABLE_KRAFT|EXTRA_FLAGS|CLIENT_LISTENER_NAME|INITIAL_CONTROLLERS|SECURITY_PROTOCOL)$`).MatchString(variable)
}

// noticeKafkaEnviron returns a notice that names the KAFKA_* settings which are ignored without --kafka-env. Variables meant
// for clients, such as KAFKA_BROKERS, cause no notice.
func noticeKafkaEnviron(environ []string) config.Settings {
	v := kafkaVariables(environ)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(v)), func(name string) bool {
		return config.BrokerDefinition(settingName(name)) == nil && !(name == "KAFKA_OPTS" && jaasPath(v[name]) != "")
	})
	if len(names) == 0 {
		return nil
	}
	return config.Settings{kafkaPrefix + "*": {
		Origin: "environment " + strings.Join(names, ", "),
		Remark: "ignored: these variables are read only with --kafka-env",
	}}
}

// parseKafkaEnviron reads the KAFKA_* variables as Kafka's container images do.
func parseKafkaEnviron(environ []string, inContainer bool) (config.Settings, error) {
	v, found := kafkaVariables(environ), config.Settings{}
	path := jaasPath(v.take("KAFKA_OPTS").Value)
	if path == "" && inContainer {
		path = mountedFile("kafka_jaas.conf")
	}
	jaas, jaasFault := readJAAS(path)
	implied, bitnamiFault := v.takeBitnami()
	maps.Copy(implied, jaas)
	maps.Copy(implied, v.takeTopics())
	stores := v.takeStores()
	for _, name := range slices.Sorted(maps.Keys(v)) {
		s, setting := v.take(name), settingName(name)
		switch isBitnami := strings.HasPrefix(name, bitnamiPrefix); {
		case isForLauncher(name), isBitnami && s.Value == "":
		case setting == "kraft.cluster.id", setting == "cluster.id":
		case isBitnami || found[setting].Origin == "":
			found[setting] = s
		}
	}
	for name, s := range stores {
		delete(found, strings.TrimSuffix(name, ".file"))
		found[name] = s
	}
	for name, s := range implied {
		if _, set := found[strings.TrimSuffix(name, ".file")]; !set {
			found[name] = s
		}
	}
	return found, errors.Join(jaasFault, bitnamiFault, resolveFiles(found))
}

// takeTopics reads the topics that wurstmeister's image creates. Each character of its separator ends an entry.
func (v variables) takeTopics() config.Settings {
	topics, separators := v.take("KAFKA_CREATE_TOPICS"), v.take("KAFKA_CREATE_TOPICS_SEPARATOR").Value
	if topics.Value == "" {
		return nil
	}
	topics.Value = strings.Map(func(r rune) rune {
		if strings.ContainsRune(separators, r) && !unicode.IsLetter(r) { // The n of a literal $'\n' is no separator.
			return ' '
		}
		return r
	}, topics.Value)
	return config.Settings{config.BootstrapTopicsName: topics}
}

// takeStores reads the names of keystores and their password files, which are mounted in secretsDir.
func (v variables) takeStores() config.Settings {
	found := config.Settings{}
	for variable, name := range map[string]string{
		"KEYSTORE_FILENAME": "keystore.location", "KEYSTORE_CREDENTIALS": "keystore.password.file", "KEY_CREDENTIALS": "key.password.file",
		"TRUSTSTORE_FILENAME": "truststore.location", "TRUSTSTORE_CREDENTIALS": "truststore.password.file",
	} {
		if s := v.take("KAFKA_SSL_" + variable); s.Value != "" {
			if !filepath.IsAbs(s.Value) {
				s.Value = filepath.Join(secretsDir, s.Value)
			}
			found["ssl."+name] = s
		}
	}
	return found
}

func jaasPath(javaOptions string) string {
	m := regexp.MustCompile(`-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)`).FindStringSubmatch(javaOptions)
	if m == nil {
		return ""
	}
	return m[1]
}

// readJAAS turns the sections KafkaServer and LISTENER.KafkaServer of a JAAS file into sasl.jaas.config.
func readJAAS(path string) (config.Settings, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.Read(path, valueFileBytesMax)
	sections, fault := sasl.JAASSections(string(text))
	if err = cmp.Or(err, fault); err != nil {
		return nil, fmt.Errorf("JAAS file %s: %w", path, err)
	}
	found := config.Settings{}
	for section, modules := range sections {
		s := config.Setting{Value: strings.TrimSpace(modules), Origin: "file " + path, Lenient: true}
		if listener, ok := strings.CutSuffix(section, ".KafkaServer"); ok {
			found["listener.name."+strings.ToLower(listener)+".sasl.jaas.config"] = s
		} else if section == "KafkaServer" {
			found["sasl.jaas.config"] = s
		}
	}
	return found, nil
}

// bindAdvertised derives listeners, if it is unset, from KAFKA_ADVERTISED_LISTENERS: the same ports on all interfaces.
func bindAdvertised(merged config.Settings) {
	s := merged["advertised.listeners"]
	if _, set := merged["listeners"]; !set && s.Origin == "environment KAFKA_ADVERTISED_LISTENERS" && s.Value != "" {
		s.Value = regexp.MustCompile(`://(\[[^\]]*\]|[^:,]*):`).ReplaceAllString(s.Value, "://0.0.0.0:")
		merged["listeners"] = s
	}
}

// checkKafkaEnviron refuses an environment in which the broker would start, but not behave as the variables request.
func checkKafkaEnviron(merged config.Settings, environ []string) error {
	forbidsPlaintext := slices.ContainsFunc(environ, regexp.MustCompile(`^ALLOW_PLAINTEXT_LISTENER=(?i:no|false|0)$`).MatchString)
	if forbidsPlaintext && slices.ContainsFunc(clientListeners(merged), isPlaintext) {
		return errors.New("ALLOW_PLAINTEXT_LISTENER forbids a listener without TLS or SASL: " +
			"secure every listener, or remove the variable")
	}
	return errors.Join(checkZooKeeper(merged), checkPeerPort(merged))
}
