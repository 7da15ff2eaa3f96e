package doctor

import (
	"fmt"

	"millrace/meta/config"
	"millrace/node/datadir"
)

// Settings reports data directories that belong to Apache Kafka, settings that are ignored or adjusted, and the state of each
// TLS listener's certificate.
func Settings(settings *config.Broker) (findings []Finding) {
	for _, dir := range settings.DataDirs {
		if err := datadir.CheckNotKafka(dir); err != nil {
			findings = append(findings, Finding{Check: "log.dirs", Level: Serious, Found: "Kafka's data", Says: err.Error()})
		}
	}
	if reason := settings.MetadataIgnored; reason != "" {
		findings = append(findings,
			Finding{Check: "setting metadata.log.dir", Level: Warning, Found: settings.MetadataSetting.Origin, Says: "ignored: " + reason})
	}
	for _, n := range settings.Notices {
		findings = append(findings, Finding{Check: "setting " + n.Name, Level: Warning, Found: n.Origin, Says: n.Text})
	}
	for _, l := range settings.AllListeners() {
		if l.UsesTLS() {
			findings = append(findings, certificate(l, config.NewResolver(settings, nil, nil).TLS(l)))
		}
	}
	return findings
}

// replicaShortage reports a default replication factor that the given number of brokers cannot meet.
func replicaShortage(settings *config.Broker, brokers int) []Finding {
	remedy := settings.ReplicaShortage(brokers)
	if remedy == "" {
		return nil
	}
	return []Finding{{Check: "default.replication.factor", Level: Warning, Found: fmt.Sprint(settings.DefaultReplicationFactor),
		Says: "topics cannot be created automatically or with the default replication factor", Repair: remedy}}
}
