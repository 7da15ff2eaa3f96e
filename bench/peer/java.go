package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

const (
	javaMin = 17
	// From Java 17 on, every fourth release has long-term support.
	javaLTSEvery = 4
)

// java is a JVM that is recent enough for Kafka.
type java struct {
	path    string
	release string // such as 25.0.3
	banner  string // What java -version prints, on one line.
}

var (
	javaVersion = regexp.MustCompile(`version "((\d+)[^"]*)"`)
	javaRelease = regexp.MustCompile(`(?m)^JAVA_VERSION="(\d+)`)
)

// findJava returns the Java of JAVA_HOME, or else that of the PATH.
func findJava(ctx context.Context) (java, error) {
	if home := os.Getenv("JAVA_HOME"); home != "" {
		return javaAt(ctx, filepath.Join(home, "bin", "java"))
	}
	return javaAt(ctx, "java")
}

// javaHomes returns the directories in which distributions, vendors' packages, SDKMAN and IntelliJ install Java.
func javaHomes() (homes []string) {
	parents := []string{"/usr/lib/jvm", "/usr/lib64/jvm", "/usr/java", "/opt/java"}
	if user, err := os.UserHomeDir(); err == nil {
		parents = append(parents, filepath.Join(user, ".sdkman", "candidates", "java"), filepath.Join(user, ".jdks"))
	}
	for _, parent := range parents {
		entries, _ := os.ReadDir(parent) // Most of them do not exist.
		for _, entry := range entries {
			homes = append(homes, filepath.Join(parent, entry.Name()))
		}
	}
	return homes
}

// newestJava returns the newest release with long-term support, among the homes and the PATH. It is findJava if there is none, or if
// the user has chosen with JAVA_HOME.
func newestJava(ctx context.Context, homes []string) (java, error) {
	best, err := findJava(ctx)
	if os.Getenv("JAVA_HOME") != "" {
		return best, err
	}

	newest := 0
	if err == nil && isLTS(best.major()) {
		newest = best.major()
	}
	for _, home := range homes {
		major := majorOf(home)
		if !isLTS(major) || major <= newest {
			continue
		}
		// A package that was removed can leave its directory behind.
		if found, failed := javaAt(ctx, filepath.Join(home, "bin", "java")); failed == nil {
			best, err = found, nil
			newest = major
		}
	}
	return best, err
}

func isLTS(major int) bool { return major >= javaMin && (major-javaMin)%javaLTSEvery == 0 }

// majorOf returns the major version that the file release in a Java's home states, or 0.
func majorOf(home string) int {
	text, _ := os.ReadFile(filepath.Join(home, "release"))
	match := javaRelease.FindSubmatch(text)
	if match == nil {
		return 0
	}
	major, _ := strconv.Atoi(string(match[1]))
	return major
}

func (j java) major() int {
	major, _ := strconv.Atoi(javaVersion.FindStringSubmatch(j.banner)[2])
	return major
}

// javaAt asks a program for its version, and refuses one that is too old.
func javaAt(ctx context.Context, path string) (java, error) {
	found, err := exec.LookPath(path)
	if err != nil {
		return java{}, fmt.Errorf("running Apache Kafka needs Java %d or newer, and there is no %s: "+
			"install it (on Debian: apt install default-jre-headless), or %s", javaMin, path, useRunning)
	}
	out, err := exec.CommandContext(ctx, found, "-version").CombinedOutput()
	if err != nil {
		return java{}, fmt.Errorf("%s -version: %w\n%s", found, err, endOf(out))
	}
	match := javaVersion.FindSubmatch(out)
	if match == nil {
		return java{}, fmt.Errorf("%s -version printed no version:\n%s", found, endOf(out))
	}

	j := java{path: found, release: string(match[1]), banner: strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", "; ")}
	if j.major() < javaMin {
		return java{}, fmt.Errorf("running Apache Kafka needs Java %d or newer; %s is %s: set JAVA_HOME, or %s",
			javaMin, found, match[0], useRunning)
	}
	return j, nil
}
