package base

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"millrace/internal/units"
	"millrace/meta/config"
)

// ParseTime reads milliseconds since 1970 or ISO 8601. A time without a zone is UTC, as in Kafka's tools.
func ParseTime(text string) (time.Time, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	iso := strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "T15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, iso); err == nil {
				return t, nil
			}
		}
	}
	if t, err := time.Parse(time.DateOnly, iso); err == nil {
		return t, nil
	}
	return time.Time{}, fmt.Errorf("%q is neither milliseconds since 1970 nor a time like 2026-01-31T12:00:00Z", text)
}

// SecondsWarning returns a warning if t, parsed as milliseconds, was probably meant in seconds, and "" otherwise. The
// suspicious numbers mean the years 1973 to 5138 as seconds, but 1970 to 1973 as milliseconds.
func SecondsWarning(t time.Time) string {
	n := t.UnixMilli()
	if n < 1e8 || n >= 1e11 {
		return ""
	}
	return fmt.Sprintf("timestamps are milliseconds, so %d is %s; if %s was meant, write %d000",
		n, t.UTC().Format(time.DateOnly), time.Unix(n, 0).UTC().Format(time.RFC3339), n)
}

// WarnOfSeconds prints the SecondsWarning for the value of a flag.
func (a *App) WarnOfSeconds(flag string, milliseconds int64) {
	if text := SecondsWarning(time.UnixMilli(milliseconds)); text != "" {
		fmt.Fprintf(a.Err, "warning: --%s: %s\n", flag, text)
	}
}

// UnescapeSeparator resolves escapes such as \t, \0, \x1f and \\. Any other backslash is kept.
func UnescapeSeparator(text string) string {
	escapes := regexp.MustCompile(`\\([tnr\\]|x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|[0-3][0-7]{2}|0)`)
	return escapes.ReplaceAllStringFunc(text, func(escape string) string {
		if escape == `\0` {
			return "\x00"
		}
		resolved, _ := strconv.Unquote(`"` + escape + `"`)
		return cmp.Or(resolved, escape)
	})
}

// ConfigValue converts a value with a unit, such as 7d, to the config's own unit.
func ConfigValue(name, value string) (string, error) {
	plain, err := units.Config(name, value)
	if err != nil {
		return "", Usagef("%s: %w", name, err)
	}
	return plain, nil
}

// DataDirs splits and validates the value of --data-dir as serve does.
func DataDirs(text string) ([]string, error) {
	b, err := config.ParseBroker(config.Settings{"log.dirs": {Value: text, Origin: "--data-dir"}})
	if err != nil {
		return nil, Usagef("%w", err)
	}
	return b.DataDirs, nil
}

// Deref returns the string, or "" for nil.
func Deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
