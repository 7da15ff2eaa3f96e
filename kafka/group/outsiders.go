package group

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/progress"
)

const (
	// outsidersMax limits the groups that are noted between two calls of TakeOutsiders. Further ones are not noted.
	outsidersMax = 1000
	// outsiderBytesMax limits the ids in a note. A longer group id is not noted, and a longer client id is cut.
	outsiderBytesMax = 1024
)

// The client ids of millrace's commands and of its admin page, and the prefix of those that Kafka's tools get by default.
const (
	commandClientID   = "millrace-cli"
	LocalClientID     = "millrace-admin"
	adminClientPrefix = "adminclient-"
)

// isTool reports whether a client resets offsets, and does not consume. Nothing else in a request tells a reset from a commit.
func (c Client) isTool() bool {
	return c.ID == commandClientID || c.ID == LocalClientID || strings.HasPrefix(c.ID, adminClientPrefix)
}

// noteOutsider keeps what the verdicts must know of a commit without a membership. err is the reason for its refusal, or nil.
func (c *Coordinator) noteOutsider(req *Commit, err error) {
	if req.Generation >= 0 || req.MemberID != "" || len(req.Group) > outsiderBytesMax {
		return
	}
	note, known := c.outsiders[req.Group]
	if !known && len(c.outsiders) >= outsidersMax {
		return
	}

	switch tool := req.Client.isTool(); {
	case tool && err == nil:
		note.Reset = true
	case !tool && code(err) == kerr.UnknownMemberID.Code:
		note.Refused++
		id := req.Client.ID[:min(len(req.Client.ID), outsiderBytesMax)]
		note.Client = progress.Member{ClientID: strings.Clone(id), Host: req.Client.Host}
	default:
		return
	}
	if c.outsiders == nil {
		c.outsiders = map[string]progress.Outsiders{}
	}
	c.outsiders[strings.Clone(req.Group)] = note
}

// TakeOutsiders returns what clients without a membership have done since the last call, by group.
func (c *Coordinator) TakeOutsiders() map[string]progress.Outsiders {
	notes := c.outsiders
	c.outsiders = nil
	return notes
}
