package settings

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"millrace/meta/config"
)

const environPrefix = "MILLRACE_"

// parseEnviron reads MILLRACE_LOG_RETENTION_MS as log.retention.ms. The prefix of millrace's own settings
// may be left out: MILLRACE_ADMIN_LISTEN is millrace.admin.listen.
func parseEnviron(environ []string) (config.Settings, error) {
	var faults []error
	found := config.Settings{}
	for _, pair := range slices.Sorted(slices.Values(environ)) {
		variable, value, _ := strings.Cut(pair, "=")
		rest, ok := strings.CutPrefix(variable, environPrefix)
		if !ok || rest == "" || rest == "CLIENT_CONFIG" || rest == "IMAGE" {
			continue
		}
		name := strings.ReplaceAll(strings.ToLower(rest), "_", ".")
		if own := "millrace." + name; !known(name) && known(own) {
			name = own
		}
		if config.BrokerDefinition(name) == nil && foreign(pair) {
			continue
		}
		if before, ok := found[name]; ok {
			faults = append(faults, fmt.Errorf("%s is given twice, by %s and by environment %s", name, before.Origin, variable))
			continue
		}
		found[name] = config.Setting{Value: strings.TrimSpace(value), Origin: "environment " + variable, Lenient: true}
	}
	return found, errors.Join(faults...)
}

// known reports whether name is a broker setting, with or without the suffix ".file".
func known(name string) bool {
	return config.BrokerDefinition(name) != nil || config.BrokerDefinition(strings.TrimSuffix(name, ".file")) != nil
}

// foreign reports whether NAME=VALUE only looks like a setting: it is a variable that Kubernetes sets for a Service whose name
// begins with millrace or kafka, a password for `millrace apply`, or an option of this project's tests.
func foreign(pair string) bool {
	return regexp.MustCompile(`^MILLRACE_(TEST|CLIENTS)_|^MILLRACE_SECRET_\w+_\w+=|^\w+_(` +
		`SERVICE_(HOST|PORT(_\w+)?)=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)`).MatchString(pair)
}
