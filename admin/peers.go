package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"

	"millrace/node/rpc"
)

// surveyTimeout is how long a frozen node that is not yet fenced can delay a response.
const surveyTimeout = 500 * time.Millisecond

// Names of the queries between nodes.
const (
	queryNode     = "admin.node"
	queryTopics   = "admin.topics"
	queryExtents  = "admin.extents"
	queryReplicas = "admin.replicas"
	queryURL      = "admin.url"

	queryCorruption = "admin.corruption"

	queryRecords rpc.Query[url.Values, relayed]   = "admin.records"
	queryBrowse  rpc.Query[browseQuery, relayed]  = "admin.browse"
	queryChange  rpc.Query[routedChange, relayed] = "admin.change"
	queryConfigs rpc.Query[struct{}, relayed]     = "admin.configs"
)

// AnswerPeers registers the queries that other nodes' admin endpoints send to this member. It is needed even if this member has
// no endpoint.
func AnswerPeers(source Source) {
	v := &view{Source: source}
	answerSurvey(v, queryOpenWindow, v.openWindow)
	answerSurvey(v, queryCloseWindow, v.closeWindow)
	answerSurvey(v, queryNode, v.ownReport)
	answerSurvey(v, queryURL, v.ownURL)
	answerSurvey(v, queryTopics, v.ledTopics)
	answerSurvey(v, queryTraffic, v.ownTraffic)
	answerSurvey(v, queryOldClients, v.ownOldClients)
	answerSurvey(v, queryReplicas, v.ownReplicas)
	answerSurvey(v, queryCorruption, v.ownCorruption)
	answerSurvey(v, queryExtents, v.ledExtents)
	answerSurvey(v, queryHeld, v.ownHeldShards)
	answerSurvey(v, queryMQTTTotals, v.ownMQTTTotals)
	answerSurvey(v, queryMQTTSessions, v.ownMQTTSessions)
	queryRecords.Answer(v.RPC, func(ctx context.Context, query url.Values) (relayed, error) {
		ctx, cancel := beforeAsker(ctx)
		defer cancel()
		p := &parameters{values: query, ctx: ctx}
		answer, err := v.ownRecords(p)
		return relay(answer, cmp.Or(p.fault, err))
	})
	queryBrowse.Answer(v.RPC, func(ctx context.Context, q browseQuery) (relayed, error) {
		ctx, cancel := beforeAsker(ctx)
		defer cancel()
		return relay(v.ownRun(ctx, q))
	})
	queryConfigs.Answer(v.RPC, func(ctx context.Context, _ struct{}) (relayed, error) {
		return relay(v.ownConfigs(ctx))
	})
	queryChange.Answer(v.RPC, func(ctx context.Context, c routedChange) (relayed, error) {
		return relay(c.apply(ctx, v))
	})
}

// beforeAsker shortens a query's deadline, so that the reason for a timeout at the object store still reaches the node that
// asked.
func beforeAsker(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)*4/5)
	}
	return ctx, func() {}
}

func answerSurvey[Q, R any](v *view, name string, answer func(Q) R) {
	rpc.Query[Q, R](name).Answer(v.RPC, func(_ context.Context, query Q) (R, error) { return answer(query), nil })
}

// survey returns, by node id, this node's answer and those of the unfenced brokers that respond in time.
func survey[Q, R any](v *view, name string, own func(Q) R, query Q) map[int32]R {
	return surveyWithin(surveyTimeout, v, name, own, query)
}

func surveyWithin[Q, R any](timeout time.Duration, v *view, name string, own func(Q) R, query Q) map[int32]R {
	answers := map[int32]R{v.ID: own(query)}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, b := range v.Image().Brokers() {
		if !v.Clustered() || b.NodeID == v.ID || b.Fenced {
			continue
		}
		asking.Go(func() {
			if answer, err := rpc.Query[Q, R](name).Ask(ctx, v.RPC, b.NodeID, query); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[b.NodeID] = answer
			}
		})
	}
	asking.Wait()
	return answers
}

// relayed is another node's API response: a body, or a refusal with its HTTP status.
type relayed struct {
	Body    json.RawMessage
	Status  int
	Refusal string
}

func relay(answer any, err error) (r relayed, _ error) {
	var refused *statusError
	if errors.As(err, &refused) {
		return relayed{Status: refused.status, Refusal: refused.text}, nil
	}
	if err == nil {
		r.Body, err = json.Marshal(answer)
	}
	return r, err
}

func forward[Q any](ctx context.Context, v *view, nodeID int32, name rpc.Query[Q, relayed], query Q) (json.RawMessage, error) {
	r, err := name.Ask(ctx, v.RPC, nodeID, query)
	if err != nil && string(name) == string(queryChange) {
		return nil, unknownOutcome(err)
	}
	if err != nil {
		return nil, refusef(http.StatusServiceUnavailable, "%v", err)
	}
	if r.Status != 0 {
		return nil, &statusError{r.Status, r.Refusal}
	}
	return r.Body, nil
}
