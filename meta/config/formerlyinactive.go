package config

import (
	"errors"
	"strings"
)

// onceInactive returns the name prefix of a setting that earlier releases accepted and ignored, or "" for any other setting.
// Those releases started with any number there, so an out-of-range value must not prevent startup now.
func onceInactive(name string) string {
	families := []string{
		"group.share.", "group.streams.", "remote.log.", "remote.list.", "transaction.max.timeout.ms", "transactional.id.expiration.ms",
	}
	for _, family := range families {
		if strings.HasPrefix(name, family) {
			return family
		}
	}
	return ""
}

// waive adds formerly ignored settings (see onceInactive) that caused faults to waived, with the reason, and reports whether it
// added any. If the fault is in a default that contradicts the given settings, all given settings of that family are waived. Only
// well-formed integers are waived, and only for one fault per call. The caller then parses again without them.
func waive(waived map[string]string, settings Settings, faults []error) bool {
	had := len(waived)
	for _, fault := range faults {
		var e *Error
		if !errors.As(fault, &e) || onceInactive(e.Name) == "" {
			continue
		}
		if e.Kind != KindInvalid && e.Kind != KindConflict {
			continue
		}

		_, given := settings[e.Name]
		_, alreadyWaived := waived[e.Name]
		defaultAtFault := !given || alreadyWaived
		for name, s := range settings {
			d := BrokerDefinition(name)
			blamed := name == e.Name || (defaultAtFault && onceInactive(name) == onceInactive(e.Name))
			isInteger := d != nil && (d.Type == Int || d.Type == Long)
			if !blamed || !isInteger {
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
