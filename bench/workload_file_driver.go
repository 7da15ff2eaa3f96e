package bench

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/bench/omb"
	"millrace/internal/textfile"
)

// UseDriver makes a workload file run as the OpenMessaging Benchmark runs it with a file for its Kafka driver. What the options
// already say takes precedence. It returns the file's bootstrap servers.
func (o *Options) UseDriver(path string) (servers []string, err error) {
	text, err := textfile.Read(path, fileBytesMax)
	if err != nil {
		return nil, err
	}
	d, err := omb.ParseDriver(text)
	if err == nil {
		err = o.applyDriver(d)
	}
	if err != nil {
		return nil, inFile(path, err)
	}
	return strings.Fields(strings.ReplaceAll(d.Clients["bootstrap.servers"], ",", " ")), nil
}

// applyDriver merges a driver file into the options, and records the keys that have no effect. It only checks the values of the
// clients' settings; Settled applies them.
func (o *Options) applyDriver(d omb.Driver) error {
	// These are the defaults of that driver and its Java client, where they differ from those of a workload file.
	clients := map[string]string{"linger.ms": "0", "batch.size": "16384", "max.partition.fetch.bytes": "1048576",
		"enable.auto.commit": "false"}

	setters := new(Settings).clientSetters()
	var errs []error
	o.unapplied = append(o.unapplied, d.Ignored...)
	for _, key := range slices.Sorted(maps.Keys(d.Clients)) {
		value := d.Clients[key]
		switch set := setters[key]; {
		case key == "bootstrap.servers", key == "auto.offset.reset" && value == "earliest":
			// The caller gets the servers, and consumers always begin at the log start.
		case key == "auto.commit.interval.ms" && !strings.EqualFold(d.Clients["enable.auto.commit"], "true"):
			// It has no effect there either, so files have any value.
		case set == nil, key == settingInFlight && d.Clients["enable.idempotence"] != "false":
			// The key is not supported, or it limits the requests in flight, which are always five with idempotence.
			o.unapplied = append(o.unapplied, key)
		default:
			if err := set(value); err != nil {
				errs = append(errs, fmt.Errorf("%s=%s %w", key, value, err))
			}
			clients[key] = value
		}
	}

	// Flags take precedence over the driver file.
	for flag, key := range map[string]string{"acks": "acks", "codec": "compression.type"} {
		if slices.Contains(o.Given, flag) {
			delete(clients, key)
		}
	}
	for key, value := range o.Clients {
		clients[strings.ToLower(key)] = value
	}

	maps.Copy(d.Topic, o.TopicConfigs)
	o.Clients = clients
	o.TopicConfigs = d.Topic
	o.WholePool = true // That benchmark draws each value at random from the whole pool, which affects how well batches compress.
	if o.Replicas == 0 {
		o.Replicas = d.Replicas
	}
	return errors.Join(errs...)
}
