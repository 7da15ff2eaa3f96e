package peer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"millrace/bench/wire"
)

const (
	// KafkaVersion is the release that is downloaded unless an installed one is named.
	KafkaVersion = "4.4.0"
	scalaVersion = "2.13"
	kafkaHeap    = "1g"
)

// kafkaJVM returns the JVM options that Kafka's own start script gives to a broker. The last one is not among them: it keeps idle
// compiler threads, whose CPU time would otherwise vanish from /proc.
func kafkaJVM() []string {
	return []string{"-Xms" + kafkaHeap, "-Xmx" + kafkaHeap, "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
		"-XX:-UseDynamicNumberOfCompilerThreads"}
}

// kafkaLogging sends warnings to the standard output.
const kafkaLogging = `appender.console.type=Console
appender.console.name=Console
appender.console.layout.type=PatternLayout
appender.console.layout.pattern=[%d] %p %m (%c)%n
rootLogger.level=WARN
rootLogger.appenderRef.console.ref=Console
`

// kafkaProperties returns the configuration of a combined broker and controller. Apart from addresses and the directory, it
// sets only what a single node requires.
func kafkaProperties(dir string, broker, controller string, settings []string) string {
	lines := []string{
		"process.roles=broker,controller",
		"node.id=1",
		"controller.quorum.bootstrap.servers=127.0.0.1:" + controller,
		"controller.listener.names=CONTROLLER",
		"listeners=PLAINTEXT://127.0.0.1:" + broker + ",CONTROLLER://127.0.0.1:" + controller,
		"advertised.listeners=PLAINTEXT://127.0.0.1:" + broker + ",CONTROLLER://127.0.0.1:" + controller,
		"inter.broker.listener.name=PLAINTEXT",
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
		"log.dirs=" + filepath.Join(dir, "data"),
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1",
	}
	return strings.Join(append(lines, settings...), "\n") + "\n"
}

// kafkaQuorum returns the properties that override those of a single broker, and the options for formatting its storage.
func kafkaQuorum(at seat) (properties, format []string) {
	if at.peers == nil {
		return nil, []string{"--standalone"}
	}
	var voters []string
	for i, address := range at.peers {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", i+1, address, at.directoryIDs[i]))
	}
	replicas := strconv.Itoa(min(3, len(at.peers)))
	return []string{
		"node.id=" + strconv.Itoa(at.id),
		"controller.quorum.bootstrap.servers=" + strings.Join(at.peers, ","),
		"offsets.topic.replication.factor=" + replicas,
		"transaction.state.log.replication.factor=" + replicas,
		"transaction.state.log.min.isr=" + strconv.Itoa(min(2, len(at.peers))),
	}, []string{"--initial-controllers", strings.Join(voters, ",")}
}

// kafkaPeerListener returns the properties that give replication a listener of its own, on the unused admin port. That and the quorum's
// listener have the seat's security protocol, and take its detour.
func kafkaPeerListener(at seat, dir string) []string {
	if at.peerProtocol == "" && at.detour == nil {
		return nil
	}
	way := cmp.Or(at.detour, &Detour{Listen: "127.0.0.1", Dial: "127.0.0.1"})
	protocol := cmp.Or(at.peerProtocol, Plaintext)
	listeners := func(ip string) string {
		return "PLAINTEXT://" + loopback(at.port) + ",CONTROLLER://" + address(ip, at.peerPort) + ",PEER://" + address(ip, at.adminPort)
	}
	properties := []string{
		"listeners=" + listeners(way.Listen),
		"advertised.listeners=" + listeners(way.Dial),
		"inter.broker.listener.name=PEER",
		"listener.security.protocol.map=CONTROLLER:" + protocol + ",PLAINTEXT:PLAINTEXT,PEER:" + protocol,
	}
	if protocol != SSL {
		return properties
	}

	keystore := filepath.Join(filepath.Dir(dir), keystoreFile) // All nodes of the cluster share it.
	return append(properties,
		"ssl.keystore.type=PEM",
		"ssl.keystore.location="+keystore,
		"ssl.truststore.type=PEM",
		"ssl.truststore.location="+keystore,
		"ssl.client.auth=required",
		"ssl.cipher.suites=TLS_AES_128_GCM_SHA256", // Go prefers this one, and Java the costlier AES-256.
	)
}

// TunedKafka is Kafka as it is run for a measurement: on the newest Java with long-term support that is installed, unless JAVA_HOME names
// one, and with socket buffers that the kernel sizes. The settings override the latter.
func TunedKafka(ctx context.Context, home string, settings []string, say func(string)) (*Spec, error) {
	java, err := newestJava(ctx, javaHomes())
	if err != nil {
		return nil, err
	}
	buffers := []string{"socket.send.buffer.bytes=-1", "socket.receive.buffer.bytes=-1", "replica.socket.receive.buffer.bytes=-1"}
	return kafkaOn(ctx, java, home, append(buffers, settings...), say)
}

// Kafka returns the spec of an Apache Kafka whose jars are in home, home/libs or home/lib. If home is empty, it uses the jars
// of KafkaVersion in the user's cache directory, downloading them from Maven Central if necessary. say receives progress
// messages for slow steps.
func Kafka(ctx context.Context, home string, settings []string, say func(string)) (*Spec, error) {
	java, err := findJava(ctx)
	if err != nil {
		return nil, err
	}
	return kafkaOn(ctx, java, home, settings, say)
}

func kafkaOn(ctx context.Context, java java, home string, settings []string, say func(string)) (_ *Spec, err error) {
	jars := ""
	if home != "" {
		jars, err = jarsOf(home)
	} else {
		jars, err = brokerJars().fetch(ctx, say)
	}
	if err != nil {
		return nil, err
	}
	jvm := strings.Join(kafkaJVM(), " ")
	s := &Spec{
		Name: "kafka", Program: ProgramKafka, lacks: []wire.Protocol{wire.MQTT}, Version: kafkaVersionOf(jars), Java: java.release,
		Configuration: "# JVM: " + java.banner + "\n# " + jvm + "\n" + kafkaProperties("DIR", "PORT", "PORT", settings),
		Command:       java.path + " " + jvm + " -cp '" + filepath.Join(jars, "*") + "' kafka.Kafka DIR/server.properties",
	}
	s.prepare = func(ctx context.Context, dir string, at seat) ([]string, error) {
		properties, logging := filepath.Join(dir, "server.properties"), filepath.Join(dir, "log4j2.properties")
		overrides, quorum := kafkaQuorum(at)
		tls := at.tlsSettings(dir, ",CONTROLLER://"+loopback(at.peerPort))
		overrides = slices.Concat(overrides, tls, kafkaPeerListener(at, dir), settings)
		text := kafkaProperties(dir, strconv.Itoa(at.port), strconv.Itoa(at.peerPort), overrides)
		if err := os.WriteFile(properties, []byte(text), 0o644); err != nil {
			return nil, err
		}
		if err := os.WriteFile(logging, []byte(kafkaLogging), 0o644); err != nil {
			return nil, err
		}
		common := []string{"-Dlog4j2.configurationFile=" + logging, "-Dkafka.logs.dir=" + filepath.Join(dir, "logs"),
			"-cp", filepath.Join(jars, "*")}
		format := slices.Concat([]string{"-XX:TieredStopAtLevel=1"}, common, []string{"kafka.tools.StorageTool", "format"},
			quorum, []string{"-t", at.clusterID, "-c", properties})
		if out, err := exec.CommandContext(ctx, java.path, format...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format Kafka's storage directory: %w\n%s", err, endOf(out))
		}
		return append(append(append([]string{java.path}, kafkaJVM()...), common...), "kafka.Kafka", properties), nil
	}
	return s, nil
}

// clusterID returns a random ID in Kafka's format. It never starts with a dash, which Kafka would parse as an option.
func clusterID() string {
	var raw [16]byte
	rand.Read(raw[:])
	raw[0] &= 0x7f
	return base64.RawURLEncoding.EncodeToString(raw[:])
}

func endOf(out []byte) string {
	return strings.TrimSpace(string(out[max(0, len(out)-logEndMax):]))
}

// These are the alternatives that errors suggest if Kafka cannot be run.
const (
	useRunning = "compare with a running broker: --against HOST:PORT --against-pid PID"
	waysOut    = "name an installed Kafka with --against-home DIR, or " + useRunning
)

// jarsOf finds the directory with the jars of an installed Kafka.
func jarsOf(home string) (string, error) {
	for _, dir := range []string{filepath.Join(home, "libs"), filepath.Join(home, "lib"), home} {
		if kafkaVersionOf(dir) != "" {
			return filepath.Abs(dir)
		}
	}
	return "", fmt.Errorf("--against-home %s: neither it nor its libs or lib has kafka_%s-VERSION.jar", home, scalaVersion)
}

// kafkaVersionOf returns the version in the name of the broker's jar in dir, or "" if there is no such jar.
func kafkaVersionOf(dir string) string {
	names, _ := filepath.Glob(filepath.Join(dir, "kafka_*.jar"))
	for _, name := range names {
		_, version, ok := strings.Cut(strings.TrimSuffix(filepath.Base(name), ".jar"), "-")
		if ok && !strings.Contains(version, "-test") && !strings.Contains(version, "-sources") {
			return version
		}
	}
	return ""
}
