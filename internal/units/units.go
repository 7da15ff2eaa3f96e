// Package units reads and writes times, sizes and rates as people do. Flags, configs, settings and the admin page all use it, so that a
// value has one meaning everywhere. Letter case and spaces make no difference.
package units

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The units, for messages.
const (
	timeUnits = "ms, s, min, h, d and w"
	sizeUnits = "kB, MB, GB, TB, KiB, MiB, GiB and TiB"
)

var (
	timeTerm  = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*([a-zµ]+)\s*`)
	isoPeriod = regexp.MustCompile(`^p(\d+w)?(\d+d)?(?:t(\d+h)?(\d+m)?([\d.]+s)?)?$`)
	sizeForm  = regexp.MustCompile(`^(.*[\d.])\s*([a-z]*)$`)
	perSecond = regexp.MustCompile(`\s*/\s*[sS]$`)
	bitRate   = regexp.MustCompile(`\d\s*(?i:[kmgt]i?)?(b|(?i:bits?)|bps)$`)
)

// Duration reads a time such as 500ms, 1h30m, 7d, 3 days or P1DT2H. As in Go, m is minutes. A lone M is refused, since it may be months.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	ms, ok := milliseconds(text)
	nanos := math.Round(ms * float64(time.Millisecond))
	mayBeMonths := bareMinutes.MatchString(text) && strings.HasSuffix(text, "M")
	if !ok || mayBeMonths || nanos >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a time like 500ms, 10s, 5min, 7d or PT1H30M", text)
	}
	return time.Duration(nanos), nil
}

// milliseconds adds up the terms of a time. It is a float, since a retention may be longer than a time.Duration.
func milliseconds(text string) (sum float64, ok bool) {
	text = strings.ToLower(strings.TrimSpace(text))
	if parts := isoPeriod.FindStringSubmatch(text); parts != nil {
		text = strings.Join(parts[1:], "")
	}

	for ok = text != ""; text != ""; {
		term := timeTerm.FindStringSubmatch(text)
		if term == nil || timeUnit(term[2]) == 0 {
			return 0, false
		}
		n, _ := strconv.ParseFloat(term[1], 64) // Too many digits give infinity, which the callers refuse.
		sum += n * (float64(timeUnit(term[2])) / float64(time.Millisecond))
		text = text[len(term[0]):]
	}
	return sum, ok
}

// timeUnit returns 0 for an unknown name.
func timeUnit(name string) time.Duration {
	switch name {
	case "ns":
		return time.Nanosecond
	case "us", "µs":
		return time.Microsecond
	case "ms", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "second", "seconds":
		return time.Second
	case "m", "min", "minute", "minutes":
		return time.Minute
	case "h", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	}
	return 0
}

// Size reads a number of bytes above 0, with an optional decimal (kB, MB) or binary (KiB, MiB) unit.
func Size(text string) (int64, error) {
	n, ok := byteCount(text)
	if !ok || n < 1 || n >= 1<<62 {
		return 0, fmt.Errorf("%q is not a number of bytes like 500MB", text)
	}
	return int64(n), nil
}

func byteCount(text string) (_ float64, ok bool) {
	parts := sizeForm.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil {
		return 0, false
	}

	unit := map[string]float64{
		"": 1, "b": 1, "byte": 1, "bytes": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	}[parts[2]]
	n, err := strconv.ParseFloat(parts[1], 64)
	if unit > 1 {
		n = math.Round(n * unit) // 4.35 times a million is just below 4,350,000.
	}
	return n, err == nil && unit > 0 && n >= 0
}

// Rate reads a Size per second, with or without "/s". Here letter case counts, since networks are measured in bits.
func Rate(text string) (int64, error) {
	size, err := sizeOfRate(text)
	if err != nil {
		return 0, err
	}
	return Size(size)
}

func sizeOfRate(text string) (string, error) {
	size := perSecond.ReplaceAllString(strings.TrimSpace(text), "")
	if bitRate.MatchString(size) {
		return "", fmt.Errorf("%q could mean bits: give bytes, with a capital B. 100 Mbit/s are 12.5 MB/s", text)
	}
	return size, nil
}
