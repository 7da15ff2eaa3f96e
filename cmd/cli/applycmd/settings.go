package applycmd

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/cmd/cli/strimzi"
)

// readSettings reads the defaults of topics, the ways to log in and the super users from one broker. They stay unknown to a login
// that may not describe the cluster's configs.
func (r *applier) readSettings(ctx context.Context) error {
	cluster, err := r.session.Brokers(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return err
	}
	described, err := r.session.DescribeBrokerConfigs(ctx, cluster.Brokers[0].NodeID)
	if errors.As(err, new(*kerr.Error)) || err == nil && (len(described) == 0 || described[0].Err != nil) {
		return nil
	} else if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, config := range described[0].Configs {
		if config.Value != nil {
			settings[config.Key] = *config.Value
		}
		if config.Key == "super.users" {
			r.cluster.TellsSuperUsers = !config.Sensitive
		}
		// Whoever has deployed the cluster holds this password in a secret, and goes on logging in with it.
		if config.Key == "millrace.bootstrap.admin.password" && config.Source == kmsg.ConfigSourceStaticBrokerConfig {
			r.protected = append(r.protected, "admin")
		}
	}
	r.cluster.Defaults, r.cluster.Logins = strimzi.DefaultsOf(settings), strimzi.LoginsOf(settings)
	for principal := range strings.SplitSeq(settings["super.users"], ";") {
		if name, ok := strings.CutPrefix(strings.TrimSpace(principal), acl.UserPrefix); ok {
			r.cluster.SuperUsers = append(r.cluster.SuperUsers, name)
		}
	}
	return nil
}
