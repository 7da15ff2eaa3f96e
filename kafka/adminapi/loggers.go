package adminapi

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/errcode"
	"millrace/meta/config"
)

// As in Kafka (KIP-412), the log levels of components are configs of the broker-logger resource. Changes apply at once and last
// until the next restart.

// describeLoggers returns the effective level of each component, and the root level that applies to those without their own.
func (s *Service) describeLoggers() []config.Entry {
	levels := *s.logLevels.Load()
	var entries []config.Entry
	add := func(name, component string) {
		entries = append(entries, config.Entry{Name: name, Value: config.LogLevelName(levels.Of(component)), Source: config.SourceLogger})
	}
	add(config.RootLogger, "")
	for _, component := range config.LogComponents() {
		add(component, component)
	}
	return entries
}

// alterLoggers changes log levels atomically. It returns false if a is for another type of resource.
func (s *Service) alterLoggers(a *alteration, validateOnly bool) bool {
	if a.kind != kmsg.ConfigResourceTypeBrokerLogger {
		return false
	}
	if message := s.checkBrokerName(a.name); message != "" {
		a.refuse(errcode.InvalidRequest, "%s", message)
	}
	if a.ops == nil && a.code == errcode.None {
		a.refuse(errcode.InvalidRequest, "loggers can only be changed with IncrementalAlterConfigs")
	}
	namesAudit := slices.ContainsFunc(a.ops, func(op config.Op) bool { return op.Name == config.AuditLogger })
	if namesAudit && s.node.Config.Access.Enabled && a.code == errcode.None {
		a.by.AuditDenial(acl.AlterConfigs, acl.Cluster, "logger "+config.AuditLogger)
		a.refuse(errcode.InvalidConfig, "%v", config.ErrAuditLevel)
	}
	for a.code == errcode.None {
		old := s.logLevels.Load()
		levels := maps.Clone(*old)
		for i := range a.ops {
			a.alterLogger(levels, &a.ops[i])
		}
		if a.code != errcode.None || validateOnly {
			break
		}
		if s.logLevels.CompareAndSwap(old, &levels) {
			s.log.Info("log levels changed", slog.Int("loggers", len(a.ops)))
			break
		}
	}
	return true
}

func (a *alteration) alterLogger(levels config.LogLevels, op *config.Op) {
	component := op.Name
	if component == config.RootLogger {
		component = ""
	}
	switch {
	case op.Kind != config.Set && op.Kind != config.Delete:
		a.refuse(errcode.InvalidRequest, "the level of a logger can only be set or deleted")
	case component != "" && !slices.Contains(config.LogComponents(), component) || op.Name == "":
		a.refuse(errcode.InvalidConfig, "there is no logger %q, only %s and %s",
			op.Name, config.RootLogger, strings.Join(config.LogComponents(), ", "))
	case op.Kind == config.Delete && component == "":
		a.refuse(errcode.InvalidRequest, "the level of the logger %s can be set, not deleted", config.RootLogger)
	case op.Kind == config.Delete:
		delete(levels, component)
	default:
		level, err := config.ParseLogLevelName(op.Value)
		if err != nil {
			a.refuse(errcode.InvalidConfig, "logger %s: %v", op.Name, err)
			return
		}
		levels[component] = level
	}
}
