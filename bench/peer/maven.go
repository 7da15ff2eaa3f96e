package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	log4jVersion       = "2.25.3"
	mirrorMakerVersion = "4.1.0"
	oldKafkaVersion    = "3.9.1"
)

// brought is a set of jars that is downloaded from Maven Central.
type brought struct {
	name     string // Their directory in the user's cache.
	artifact string // The Apache Kafka artifact, which is downloaded with its dependencies.
	jar      string // The file whose presence shows that the download is complete.
	version  string
}

// brokerJars returns the jars of the broker.
func brokerJars() brought {
	return brought{"apache-kafka-" + KafkaVersion, "kafka_" + scalaVersion,
		"kafka_" + scalaVersion + "-" + KafkaVersion + ".jar", KafkaVersion}
}

// have reports whether the jars are in dir.
func (b brought) have(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, b.jar))
	return err == nil
}

// mavenProject returns a POM that depends on the jars.
func (b brought) mavenProject() string {
	dependency := func(group, artifact, version string) string {
		return "<dependency><groupId>" + group + "</groupId><artifactId>" + artifact + "</artifactId>" +
			"<version>" + version + "</version></dependency>\n"
	}
	return `<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>millrace</groupId><artifactId>bench</artifactId><version>1</version><packaging>pom</packaging><dependencies>
` + dependency("org.apache.kafka", b.artifact, b.version) +
		dependency("org.apache.logging.log4j", "log4j-api", log4jVersion) +
		dependency("org.apache.logging.log4j", "log4j-core", log4jVersion) +
		dependency("org.apache.logging.log4j", "log4j-slf4j-impl", log4jVersion) +
		"</dependencies></project>\n"
}

// fetch returns the jars' directory in the user's cache, downloading them if necessary. The directory is filled under a
// temporary name, so it is complete if it exists.
func (b brought) fetch(ctx context.Context, say func(string)) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("no cache directory for Apache Kafka's jars: %w; %s", err, waysOut)
	}
	home := filepath.Join(cache, "millrace", b.name)
	if b.have(home) {
		return home, nil
	}
	maven, err := exec.LookPath("mvn")
	if err != nil {
		return "", fmt.Errorf("downloading Apache Kafka %s from Maven Central needs Maven, and there is no mvn: "+
			"install it (on Debian: apt install maven), or %s", b.version, waysOut)
	}
	if err := os.MkdirAll(filepath.Dir(home), 0o755); err != nil {
		return "", err
	}
	fresh, err := os.MkdirTemp(filepath.Dir(home), "fetching-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(fresh)
	project, jars := filepath.Join(fresh, "pom.xml"), filepath.Join(fresh, "jars")
	if err := os.WriteFile(project, []byte(b.mavenProject()), 0o644); err != nil {
		return "", err
	}
	say("downloading Apache Kafka " + b.version + " from Maven Central, once, into " + home)
	cmd := exec.CommandContext(ctx, maven, "-B", "-q", "-f", project, "dependency:copy-dependencies",
		"-DincludeScope=runtime", "-DoutputDirectory="+jars)
	if out, err := cmd.CombinedOutput(); err != nil {
		if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
		return "", fmt.Errorf("download Apache Kafka %s with Maven: %w\n%s\nWithout Maven Central: %s", b.version, err, endOf(out), waysOut)
	}
	if !b.have(jars) {
		return "", fmt.Errorf("maven did not download %s; %s", b.jar, waysOut)
	}
	if err := os.Rename(jars, home); err != nil && !b.have(home) {
		return "", err // If a concurrent run was faster, its jars are used.
	}
	return home, nil
}

// OldKafkaHome downloads the last Kafka that serves the request versions which Kafka 4 has removed, and returns its home for Kafka.
func OldKafkaHome(ctx context.Context, say func(string)) (string, error) {
	const artifact = "kafka_" + scalaVersion
	return brought{"apache-kafka-" + oldKafkaVersion, artifact, artifact + "-" + oldKafkaVersion + ".jar", oldKafkaVersion}.fetch(ctx, say)
}

// JavaTools says how to run Apache Kafka's own tools: java -cp ClassPath CLASS.
type JavaTools struct{ Java, ClassPath, Version string }

// MirrorMaker returns MirrorMaker 2. It is downloaded like the broker's jars, with the same errors.
func MirrorMaker(ctx context.Context, say func(string)) (*JavaTools, error) {
	const artifact = "connect-mirror"
	b := brought{"apache-kafka-mirror-" + mirrorMakerVersion, artifact, artifact + "-" + mirrorMakerVersion + ".jar", mirrorMakerVersion}
	java, err := findJava(ctx)
	if err != nil {
		return nil, err
	}
	jars, err := b.fetch(ctx, say)
	if err != nil {
		return nil, err
	}
	return &JavaTools{Java: java.path, ClassPath: filepath.Join(jars, "*"), Version: b.version}, nil
}

// KafkaTools returns the command-line tools of KafkaVersion, on the Java of TunedKafka. They are downloaded like the broker's jars.
func KafkaTools(ctx context.Context, say func(string)) (*JavaTools, error) {
	const artifact = "kafka-tools"
	b := brought{"apache-kafka-tools-" + KafkaVersion, artifact, artifact + "-" + KafkaVersion + ".jar", KafkaVersion}
	java, err := newestJava(ctx, javaHomes())
	if err != nil {
		return nil, err
	}
	jars, err := b.fetch(ctx, say)
	if err != nil {
		return nil, err
	}
	return &JavaTools{Java: java.path, ClassPath: filepath.Join(jars, "*"), Version: b.version + " on Java " + java.release}, nil
}

// ParseSettings checks that each setting is KEY=VALUE. It rejects directories and listeners, which each start chooses afresh,
// so that a broker never runs on an existing directory.
func ParseSettings(settings []string) error {
	for _, s := range settings {
		key, _, ok := strings.Cut(s, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" || strings.ContainsAny(s, "\n\r") {
			return fmt.Errorf("%q is not KEY=VALUE", s)
		}
		if slices.Contains([]string{"log.dir", "log.dirs", "metadata.log.dir", "listeners", "advertised.listeners"}, key) {
			return fmt.Errorf("%q cannot be set: each start has a fresh directory and a free port (--dir says on which disk)", s)
		}
	}
	return nil
}
