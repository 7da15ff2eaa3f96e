package config

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"millrace/internal/logs"
)

// LogLevels holds the minimum log level of each component.
type LogLevels = logs.Levels

// RootLogger is the logger name under which clients see the default level of all components.
const RootLogger = "root"

// AuditLogger is the component of the audit log.
const AuditLogger = "audit"

// LogComponents returns the names of all components.
func LogComponents() []string { return strings.Fields(logComponents) }

// levelNames returns Kafka's names for the log levels. Consecutive names are four slog levels apart.
func levelNames() []string { return strings.Fields("TRACE DEBUG INFO WARN ERROR FATAL") }

// traceLevel is the level of TRACE. Nothing is logged at TRACE or at FATAL.
const traceLevel = slog.LevelDebug - 4

// LogLevelName returns Kafka's name for a level.
func LogLevelName(level slog.Level) string {
	names := levelNames()
	return names[min(max(int(level-traceLevel)/4, 0), len(names)-1)]
}

// ParseLogLevelName parses Kafka's name for a level.
func ParseLogLevelName(name string) (slog.Level, error) {
	at := slices.Index(levelNames(), name)
	if at < 0 {
		return 0, fmt.Errorf("there is no level %q, only %s", name, strings.Join(levelNames(), ", "))
	}
	return traceLevel + slog.Level(4*at), nil
}

const (
	logLevelSetting = "millrace.log.level"
	logComponents   = "broker engine meta netio kafka mqtt admin " + AuditLogger
	logLevelValid   = "debug, info, warn or error, and COMPONENT=LEVEL, separated by commas"
)

// ParseLogLevels parses millrace.log.level, a comma-separated list of a default level and COMPONENT=LEVEL entries.
func ParseLogLevels(text string) (LogLevels, error) {
	levels := LogLevels{}
	for entry := range strings.SplitSeq(text, ",") {
		component, name, named := strings.Cut(strings.TrimSpace(entry), "=")
		if !named {
			component, name = "", component
		}
		if named && !slices.Contains(strings.Fields(logComponents), component) {
			return nil, fmt.Errorf("there is no component %q, only %s", component, strings.ReplaceAll(logComponents, " ", ", "))
		}

		at := slices.Index([]string{"debug", "info", "warn", "error"}, strings.ToLower(name))
		if at < 0 {
			return nil, fmt.Errorf("there is no level %q, only debug, info, warn, error", name)
		}
		if _, twice := levels[component]; twice {
			return nil, fmt.Errorf("%q is listed twice", entry)
		}
		levels[component] = slog.LevelDebug + slog.Level(4*at)
	}
	return levels, nil
}

func logLevel(v Parsed) error {
	_, err := ParseLogLevels(v.Text)
	return err
}

// logLevels parses a value that has already been validated.
func logLevels(text string) LogLevels {
	levels, _ := ParseLogLevels(text)
	return levels
}

// LogLevels returns the minimum log level of each component. On a secured broker the audit log's level comes from the static
// settings only, because the users being audited can change the dynamic ones.
func (r *Resolver) LogLevels() LogLevels {
	levels := logLevels(r.broker(logLevelSetting).Text)
	if r.audited {
		static := Resolver{static: r.static}
		levels[AuditLogger] = logLevels(static.broker(logLevelSetting).Text).Of(AuditLogger)
	}
	return levels
}

// ErrAuditLevel refuses a client's change of the audit log's level.
var ErrAuditLevel = errors.New("the level of the audit log cannot be changed by a request: " +
	"set " + logLevelSetting + " in the broker's settings and send it SIGHUP")

// CheckAuditLevel refuses a change of dynamic configs that gives the audit log a level, which LogLevels would ignore.
func (b *Broker) CheckAuditLevel(current, next map[string]string) error {
	text := next[logLevelSetting]
	if _, named := logLevels(text)[AuditLogger]; named && b.Access.Enabled && text != current[logLevelSetting] {
		return &Error{Kind: KindInvalid, Name: logLevelSetting, Value: text, Reason: ErrAuditLevel.Error()}
	}
	return nil
}
