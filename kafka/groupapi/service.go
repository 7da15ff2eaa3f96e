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

// groupsInTurn is how many groups of one request the coordinator shows at a time.
const groupsInTurn = 256

// each lets show run for every group that a request names, once for one that it names again: its members may take a
// megabyte of the answer. Other requests come between, however many there are. Then it lets end run. From where the
// coordinator has stopped, show is given none. Both run on one goroutine, the coordinator's or the caller's.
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

// clientOf is who sent a request.
func clientOf(r *call.Request) group.Client {
	return group.Client{ID: r.ClientID, Host: "/" + node.HostOf(r.Remote)}
}

// codeOfGroup returns the code of an error of the coordinator, which are all Kafka's own.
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
