package cli

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// This file warns of values that are valid, but were probably meant otherwise. Scripts may rely on them, so none is refused.
// The bounds are those at which the admin page asks.
const (
	plausibleRetention      = time.Hour
	plausibleRetentionBytes = 1 << 20
	plausibleByteRate       = 1000
)

// thousandsPoint matches a number whose point may separate thousands.
var thousandsPoint = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}(\D|$)`)

// warnOfShortRetention warns of a topic's retention whose unit was probably forgotten. typed is the value as it was given.
func warnOfShortRetention(a *base.App, name, typed string) {
	switch n, _ := strconv.ParseInt(strings.TrimSpace(typed), 10, 64); {
	case n <= 0:
	case name == "retention.ms" && n < plausibleRetention.Milliseconds():
		escape.Fprintf(a.Err, "warning: retention.ms is in milliseconds, so this is a retention of %s\n",
			(time.Duration(n) * time.Millisecond).String())
	case name == "retention.bytes" && n < plausibleRetentionBytes:
		escape.Fprintf(a.Err, "warning: retention.bytes is in bytes, so this is a retention of %s per partition\n", base.Count(n, "byte"))
	}
}

// warnOfDoubtfulQuota warns of a name that looks like a pattern, and of a limit that may have been misread. args are the
// QUOTA=VALUE from which ops were parsed.
func warnOfDoubtfulQuota(a *base.App, entity remote.QuotaEntity, args []string, ops []kmsg.AlterClientQuotasRequestEntryOp) {
	for _, kind := range slices.Sorted(maps.Keys(entity)) {
		name := base.Deref(entity[kind])
		isSubject := kind == "user" && strings.Contains(name, "=") // A certificate's subject can have a *, as in CN=*.example.org.
		if strings.Contains(name, "*") && !isSubject {
			escape.Fprintf(a.Err, "warning: a quota has no patterns, so this one applies only to the exact name %q\n", name)
		}
	}

	for i, op := range ops {
		_, text, _ := strings.Cut(args[i], "=")
		isByteRate := strings.HasSuffix(op.Key, "byte_rate")
		looksTiny := isByteRate && op.Value < plausibleByteRate
		if !looksTiny && !thousandsPoint.MatchString(text) {
			continue
		}

		reading := strconv.FormatFloat(op.Value, 'f', -1, 64)
		if isByteRate {
			reading += " bytes per second"
		}
		escape.Fprintf(a.Err, "warning: %s was read as %s\n", args[i], reading)
	}
}
