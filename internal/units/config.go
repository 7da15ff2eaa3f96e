package units

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

var (
	timeName = regexp.MustCompile(`\.(ms|seconds|minutes|hours)$`)
	sizeName = regexp.MustCompile(`\.bytes(\.max|\.min)?$|\.(buffer|receive)\.size$`)
	rateName = regexp.MustCompile(`_byte_rate$|\.throttled\.rate$|\.bytes\.per\.second$`)

	hasUnit     = regexp.MustCompile(`^(\d|[pP][tT]?\d).*\pL$`)
	thousands   = regexp.MustCompile(`^[1-9]\d{0,2}([.,]\d{3})+(\D|$)`)
	bareMinutes = regexp.MustCompile(`^[\d.]+\s*[mM]$`)
)

// Config converts the value of a config, a setting or a quota to the unit that its name implies: 7d for retention.ms becomes 604800000.
// It returns any value without a unit unchanged, for the broker to judge. A value with two readings is refused, since the smaller
// one could delete records.
func Config(name, value string) (string, error) {
	text := strings.TrimSpace(value)
	isTime, isRate := timeName.MatchString(name), rateName.MatchString(name)
	if !hasUnit.MatchString(text) || !(isTime || isRate || sizeName.MatchString(name)) {
		return value, nil
	}
	if thousands.MatchString(text) {
		return "", fmt.Errorf("%q is ambiguous: write thousands without a separator, and a fraction with one or two decimals, as in 1.5", text)
	}

	var n float64
	var err error
	if isTime {
		n, err = timeIn(timeName.FindStringSubmatch(name)[1], text)
	} else {
		n, err = sizeIn(isRate, text)
	}
	if err == nil && n >= math.MaxInt64 {
		err = fmt.Errorf("%q is too large", text)
	}
	if err != nil {
		return "", err
	}
	return strconv.FormatInt(int64(math.Round(n)), 10), nil
}

func timeIn(unit, text string) (float64, error) {
	ms, ok := milliseconds(text)
	n := math.Round(ms) / float64(timeUnit(unit).Milliseconds())
	switch {
	case bareMinutes.MatchString(text):
		return 0, fmt.Errorf("%q could mean minutes or months: write min, or give days", text)
	case !ok:
		return 0, fmt.Errorf("%q is not a time like 7d or 3 days: the units are %s", text, timeUnits)
	case n != math.Trunc(n) || (ms > 0 && ms < 1):
		return 0, fmt.Errorf("%q is not a whole number of %s", text, unit)
	}
	return n, nil
}

func sizeIn(isRate bool, text string) (_ float64, err error) {
	size := text
	if isRate {
		size, err = sizeOfRate(text)
	}
	n, ok := byteCount(size)
	if err == nil && !ok {
		err = fmt.Errorf("%q is not a size like 10 MB: the units are %s", text, sizeUnits)
	}
	return n, err
}
