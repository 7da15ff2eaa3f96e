package omb

import (
	"errors"
	"fmt"
	"maps"
	"strings"
)

// Driver is the content of a file for the Kafka driver, or for Redpanda's, which uses the same clients and keys.
type Driver struct {
	Replicas int               // 0 if the file does not say.
	Topic    map[string]string // The configs of the topics.
	Clients  map[string]string // The common settings, and over them those of producers and consumers.
	Ignored  []string          // The keys that mean nothing to the driver.
}

// ParseDriver reads a driver file whose lines end in LF. Like the Kafka driver, it ignores the keys that it does not know.
func ParseDriver(text []byte) (Driver, error) {
	p, err := newParser(text, "driver file")
	if err != nil {
		return Driver{}, err
	}
	switch class := p.text("driverClass"); {
	case class == "":
		return Driver{}, errors.New("this is not a driver file: it has no driverClass")
	case !strings.HasSuffix(class, ".KafkaBenchmarkDriver") && !strings.HasSuffix(class, ".RedpandaBenchmarkDriver"):
		return Driver{}, fmt.Errorf("driverClass is %.100q, but only files for KafkaBenchmarkDriver or RedpandaBenchmarkDriver can be used",
			class)
	}
	d := Driver{Replicas: p.count("replicationFactor", 0, 1, 1<<15-1), Topic: p.properties("topicConfig"),
		Clients: p.properties("commonConfig")}
	maps.Copy(d.Clients, p.properties("producerConfig"))
	maps.Copy(d.Clients, p.properties("consumerConfig"))
	p.find("name")
	for _, e := range p.entries {
		if !e.used {
			d.Ignored = append(d.Ignored, e.key)
		}
	}
	return d, errors.Join(p.faults...)
}

// properties returns the settings in a key's block of text. Its faults quote no line, since that may hold a password.
func (p *parser) properties(key string) map[string]string {
	all := map[string]string{}
	e := p.find(key)
	if e == nil {
		return all
	}
	for line := range strings.Lines(strings.ReplaceAll(e.value, "\\\n", "")) {
		line = strings.TrimSpace(line)
		switch i := strings.IndexAny(line, "=:"); {
		case line == "" || line[0] == '#' || line[0] == '!':
		case i < 1:
			p.fault(e, "has a line that is not KEY=VALUE")
		default:
			all[strings.TrimSpace(line[:i])] = strings.TrimSpace(line[i+1:])
		}
	}
	return all
}
