package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"millrace/bench/peer"
)

// These are the systems, each a column of the report. All clusters of millrace have the secret, as nodes on different hosts must.
const (
	single     = "single"
	millrace   = "millrace"
	plain      = "plain"      // It replicates without encryption.
	compressed = "compressed" // It compresses replication between racks.
	other      = "other"      // It runs the program that -other names.
	kafka      = "kafka"
	kafkaTLS   = "kafka-tls"
)

const (
	plainSetting      = "millrace.replication.encryption=false"
	compressedSetting = "millrace.replication.compression=zstd"
)

func isKafka(system string) bool { return system == kafka || system == kafkaTLS }

// specOf returns the spec of a system's nodes.
func (o *options) specOf(ctx context.Context, system string, r rig, progress io.Writer) (*peer.Spec, error) {
	common := slices.Clone(r.settings)
	clustered := system != single && !r.oneNode
	if clustered {
		common = append(common, "default.replication.factor=3", "min.insync.replicas=2", "auto.leader.rebalance.enable=false")
	}

	if isKafka(system) {
		if r.fsyncs {
			common = append(common, "log.flush.interval.messages=1")
		}
		say := func(line string) { fmt.Fprintln(progress, line) }
		spec, err := peer.TunedKafka(ctx, o.kafkaHome, slices.Concat(common, r.kafkaSettings, o.kafkaSettings), say)
		if err == nil && clustered {
			spec.PeerProtocol = map[string]string{kafka: peer.Plaintext, kafkaTLS: peer.SSL}[system]
		}
		return spec, err
	}

	common = append(common, r.millraceSettings...)
	if !r.fsyncs && !r.defaultFsyncs {
		common = peer.FromPageCacheOf(ctx, o.binaryOf(system), common...)
	}
	if clustered {
		common = append(common, "millrace.cluster.secret.file="+o.secret)
	}
	return peer.Millrace(millrace, o.binaryOf(system), "", append(common, o.settingsOf(system)...)), nil
}

// binaryOf returns the program of a system of millrace.
func (o *options) binaryOf(system string) string {
	if system == other {
		return o.otherBinary
	}
	return o.binary
}

// settingsOf returns the settings that a system has beyond those of its row. The last one for a key counts.
func (o *options) settingsOf(system string) []string {
	switch system {
	case kafka, kafkaTLS:
		return o.kafkaSettings
	case other:
		return nil
	case plain:
		return append(slices.Clone(o.settings), plainSetting)
	case compressed:
		return append(slices.Clone(o.settings), compressedSetting)
	}
	return o.settings
}

// describeSystem says what a system runs and how it replicates.
func (o *options) describeSystem(system string, spec *peer.Spec) string {
	program := o.binaryOf(system)
	settings := o.settingsOf(system)
	var text string
	switch {
	case system == single:
		text = program + ", one node without replication"
	case system == kafka:
		text = fmt.Sprintf("Apache Kafka %s on Java %s, replication in plain text", spec.Version, spec.Java)
	case system == kafkaTLS:
		text = fmt.Sprintf("Apache Kafka %s on Java %s, replication over TLS", spec.Version, spec.Java)
	case slices.Contains(settings, plainSetting):
		text = program + " with the cluster secret, replication in plain text"
	default:
		text = program + " with the cluster secret, replication over TLS"
	}
	if len(settings) > 0 {
		text += "; " + strings.Join(settings, " ")
	}
	return text
}

// describeSystems returns a line for each system. It fails if Kafka is among them and cannot run.
func (o *options) describeSystems(ctx context.Context, progress io.Writer) (string, error) {
	var lines strings.Builder
	for _, system := range o.systems {
		spec, err := o.specOf(ctx, system, rig{}, progress)
		if err != nil {
			return "", fmt.Errorf("%w\n-systems single,millrace,plain runs without Kafka", err)
		}
		fmt.Fprintf(&lines, "%s: %s\n", system, o.describeSystem(system, spec))
	}
	return lines.String(), nil
}
