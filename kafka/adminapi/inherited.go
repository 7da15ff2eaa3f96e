package adminapi

import (
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// computed returns the result of a.compute. For a topic it also applies the rules on what a mirror has taken from its source.
func (s *Service) computed(image *cluster.Image, a *alteration, scope config.Scope, current map[string]string) (map[string]string, error) {
	if scope != config.ScopeTopic {
		return a.compute(scope, current)
	}
	return image.TopicByName([]byte(a.name)).Reconfigure(s.node.Settings(),
		func(current map[string]string) (map[string]string, error) { return a.compute(scope, current) })
}
