package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"millrace/access/certs"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// The dynamic configs of a broker are part of the cluster state, so any node can describe and change them, also while
// that broker is down. Its static settings and loggers are known only to itself.

// otherBroker reports whether a resource name is the ID of another broker that is registered or still has dynamic configs.
func (s *Service) otherBroker(image *cluster.Image, name string) (int32, bool) {
	number, err := strconv.ParseUint(name, 10, 31)
	id := int32(number)
	return id, err == nil && s.node.Clustered() && id != s.node.ID && (image.Broker(id) != nil || len(image.BrokerConfigs(id).Configs) > 0)
}

func (s *Service) describeOtherBroker(image *cluster.Image, id int32) []config.Entry {
	static := func(source config.Source) bool {
		return source != config.SourceDynamicBroker && source != config.SourceDynamicDefaultBroker
	}
	resolver := image.Settings(s.node.Config, id)
	entries := slices.DeleteFunc(resolver.DescribeBroker(true), func(e config.Entry) bool { return static(e.Source) })
	for i := range entries {
		entries[i].Synonyms = slices.DeleteFunc(entries[i].Synonyms, func(y config.SynonymValue) bool { return static(y.Source) })
	}
	return entries
}

// checkBrokerConfigs validates a change of broker configs. For another broker it refuses changes that only that broker can
// check, because they depend on its listeners or files.
func (s *Service) checkBrokerConfigs(id int32, current, next map[string]string) error {
	if err := s.node.Config.CheckAuditLevel(current, next); err != nil {
		return err
	}
	if name := config.OfHealing(next); name != "" && id != cluster.AllBrokers {
		return fmt.Errorf("%s applies to the whole cluster: set it with `millrace config set brokers`", name)
	}
	if id == s.node.ID || id == cluster.AllBrokers {
		now := s.node.Settings()
		static, changed := s.node.Config, now.With(id == cluster.AllBrokers, next)
		return cmp.Or(
			static.CheckDynamic(next),
			static.CheckClientAuth(now, changed),
			certs.CheckChange(static.AllListeners(), now, changed),
		)
	}
	for name, value := range next {
		if value == current[name] {
			continue
		}
		if strings.HasPrefix(name, "ssl.") || new(config.Broker).CheckDynamic(map[string]string{name: value}) != nil {
			return fmt.Errorf("only broker %d can check %s: send the request there", id, name)
		}
	}
	return nil
}
