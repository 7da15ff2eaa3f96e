// Package groupapi answers the Kafka APIs of groups and committed offsets, with one file for each API key. A handler checks
// permissions, translates the request and hands it to kafka/coordinator, which owns the state.
package groupapi

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/coordinator"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/node"
)

// Options configure a Service. All fields are required.
type Options struct {
	Node        *node.Node
	Coordinator *coordinator.Service
	// CreateTopics creates the internal topics of streams groups.
	CreateTopics func(*call.Request) *kmsg.CreateTopicsResponse
	// CheckDiscard returns an error if moving a share group to these start offsets would lose dead letters. It blocks.
	CheckDiscard func(ctx context.Context, group string, starts map[model.ShardID]int64) error
	Logger       *slog.Logger
}

// Service holds the handlers of the group APIs. It is safe for concurrent use.
type Service struct {
	o           Options
	node        *node.Node
	coordinator *coordinator.Service
	store       *group.Store
}

// New returns the handlers for a running coordinator.
func New(o Options) *Service {
	return &Service{o: o, node: o.Node, coordinator: o.Coordinator, store: o.Coordinator.GroupStore()}
}

// groupsInTurn is how many groups of one request are handled before the coordinator serves other requests.
const groupsInTurn = 256

// each calls show for every distinct group in ids, and then calls end. Duplicates are dropped because one description can take
// a megabyte. The groups are handled in batches, so that a large request does not starve others. If this node is not, or no
// longer, the coordinator, show gets a nil coordinator. The callbacks never run concurrently.
func (s *Service) each(ids []string, show func(c *group.Coordinator, id string), end func()) {
	var named call.Seen[string]
	ids = slices.DeleteFunc(ids, named.Again)
	turn := func(c *group.Coordinator, n int) {
		for _, id := range ids[:n] {
			show(c, id)
		}
		ids = ids[n:]
	}
	var next func(*group.Coordinator, group.Now)
	goOn := func() {
		switch {
		case len(ids) == 0:
			end()
		case !s.coordinator.Run(next):
			turn(nil, len(ids))
			end()
		}
	}
	next = func(c *group.Coordinator, _ group.Now) {
		turn(c, min(len(ids), groupsInTurn))
		goOn()
	}
	goOn()
}

// clientOf returns the client ID and host of a request's sender.
func clientOf(r *call.Request) group.Client {
	return group.Client{ID: r.ClientID, Host: "/" + node.HostOf(r.Remote)}
}

// codeOfGroup converts an error of the coordinator to a Kafka error code and message.
func codeOfGroup(err error) (int16, *string) {
	if err == nil {
		return errcode.None, nil
	}
	if refusal := new(consumer.Refusal); errors.As(err, &refusal) {
		return refusal.Code.Code, call.TextOrNull(refusal.Message)
	}
	var e *kerr.Error
	if errors.As(err, &e) {
		return e.Code, call.TextOrNull(e.Description)
	}
	return errcode.UnknownServerError, nil
}
