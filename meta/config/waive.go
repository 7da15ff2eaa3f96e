package config

import (
	"errors"
	"strings"
)

// onceInactive returns the family of a setting that earlier releases accepted without effect, or "". They start with any
// number, so one that is out of range must not stop this program either.
func onceInactive(name string) string {
	for _, family := range []string{"group.share.", "group.streams.", "remote.log.", "remote.list.", "transaction.max.timeout.ms", "transactional.id.expiration.ms"} {
		if strings.HasPrefix(name, family) {
			return family
		}
	}
	return ""
}

// waive adds the once inactive settings that are at fault to waived, with the reason, and reports whether there were any. If a
// default contradicts the settings that are given, all of its family go.
func waive(waived map[string]string, settings Settings, faults []error) bool {
	had := len(waived)
	for _, fault := range faults {
		var e *Error
		if !errors.As(fault, &e) || onceInactive(e.Name) == "" || e.Kind != KindInvalid && e.Kind != KindConflict {
			continue
		}
		_, given := settings[e.Name]
		_, gone := waived[e.Name]
		for name, s := range settings {
			d := BrokerDefinition(name)
			meant := name == e.Name || (!given || gone) && onceInactive(name) == onceInactive(e.Name)
			if !meant || d == nil || d.Type != Int && d.Type != Long {
				continue
			}
			if _, err := (&Definition{Type: d.Type}).parse(s.Value); err == nil && waived[name] == "" {
				waived[name] = e.Name + ": " + e.Reason
			}
		}
		if len(waived) > had { // the other faults may follow from this one
			return true
		}
	}
	return false
}
