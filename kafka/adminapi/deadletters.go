package adminapi

import (
	"fmt"
	"strings"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/config"
	"millrace/node/auth"
)

// checkDeadLetters refuses a change of a group's configs by which the broker would write or read for a user what the user may not.
// Configs that stay as they are need no rights, nor does turning something off.
func (s *Service) checkDeadLetters(by *auth.Session, group string, current, next map[string]string) error {
	turnsOn := func(name string) bool {
		return current[name] != next[name] && strings.EqualFold(strings.TrimSpace(next[name]), "true")
	}
	target := s.node.Settings().Share(next).DeadLetterTopic
	if target == "" || target == s.node.Settings().Share(current).DeadLetterTopic &&
		!turnsOn(config.DeadLetterCopyRecord) && !turnsOn(config.DeadLetterCopyHeaders) {
		return nil
	}
	if !by.Authorize(acl.Write, acl.Topic, target) {
		return fmt.Errorf("sending dead letters to %s needs WRITE on that topic", target)
	}
	var checked model.TopicID
	for _, p := range s.groups.SharePartitions(group) {
		if t := s.node.Image().TopicByID(p.Topic); p.Topic != checked && t != nil && !by.Authorize(acl.Read, acl.Topic, t.Name) {
			return fmt.Errorf("directing the dead letters of group %q needs READ on all topics that it consumes", group)
		}
		checked = p.Topic
	}
	return nil
}
