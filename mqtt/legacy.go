package mqtt

import (
	"encoding/gob"

	"millrace/mqtt/call"
	"millrace/mqtt/session"
	"millrace/mqtt/topics"
	"millrace/node/partition"
	"millrace/node/rpc"
)

// legacyCodec encodes the calls between nodes in the format of feature level 5, which has one request type and one response
// type for all calls and carries the header's fields inside them. No other code knows that format.
type legacyCodec struct {
	// onLink starts the server. A node of that release wakes a coordinator by opening a link, without making a call.
	onLink func() error
}

// These operations of that release now belong to node/partition, as does the status that only they used.
const (
	legacyAppend, legacyRead, legacyLocate operation = 1, 2, 3
	legacyOutOfOrder                       status    = 6
)

type legacyRequest struct {
	Link                  rpc.LinkID
	ID, Version, Evicted  uint64
	Op                    operation
	Repeated, Wait, Clean bool
	Position              partition.Position
	Records               []byte
	Producer              partition.Producer
	ClientID              string
	Session               session.Record
	Filter, From          string
	Positions             []position
	Window                int
}

type legacyResponse struct {
	ID, Version                   uint64
	Status                        status
	LogStart, Offset, End, LogEnd int64
	Epoch                         int32
	Records                       []byte
	Session                       session.Record
	Claims                        claimTimes
	Messages                      []reference
	From                          string
}

func legacyMethod(op operation) string {
	switch op {
	case legacyAppend:
		return partition.AppendCall.Name
	case legacyRead:
		return partition.ReadCall.Name
	case legacyLocate:
		return partition.LocateCall.Name
	case operation(call.OpEvict):
		return evictCall.Name
	}
	return coordinatorCall.Name
}

func (legacyCodec) Carries(method string) bool {
	for op := legacyAppend; op <= operation(call.OpAcquire); op++ {
		if legacyMethod(op) == method {
			return true
		}
	}
	return false
}

func (legacyCodec) WriteRequest(out *gob.Encoder, h rpc.Header, body any) error {
	var w legacyRequest
	switch q := body.(type) {
	case *partition.AppendRequest:
		w = legacyRequest{Op: legacyAppend, Position: partition.Position{Shard: q.Shard}, Records: q.Records, Producer: q.Producer}
		h.Version = q.Version
	case *partition.ReadRequest:
		w = legacyRequest{Op: legacyRead, Position: partition.Position{Shard: q.Shard, Offset: q.Offset}, Wait: q.Wait}
	case *partition.Position:
		w = legacyRequest{Op: legacyLocate, Position: *q}
	case *request:
		w = legacyRequest{Op: q.Op, Wait: q.Wait, ClientID: q.ClientID, Session: q.Session, Clean: q.Clean, Evicted: q.Evicted,
			Filter: q.Filter, From: q.From, Positions: q.Positions, Window: q.Window}
	}
	w.Link, w.ID, w.Version, w.Repeated = h.Link, h.ID, h.Version, h.Repeated
	return out.Encode(&w)
}

func (c legacyCodec) ReadRequest(in *gob.Decoder) (rpc.Header, rpc.Body, error) {
	var w legacyRequest
	err := c.onLink()
	if err == nil {
		err = in.Decode(&w)
	}
	h := rpc.Header{Link: w.Link, ID: w.ID, Version: w.Version, Repeated: w.Repeated, Method: legacyMethod(w.Op)}
	return h, func(into any) error {
		switch q := into.(type) {
		case *partition.AppendRequest:
			*q = partition.AppendRequest{Shard: w.Position.Shard, Version: w.Version, Producer: w.Producer, Records: w.Records}
		case *partition.ReadRequest:
			*q = partition.ReadRequest{Shard: w.Position.Shard, Offset: w.Position.Offset, Isolation: topics.Isolation, Wait: w.Wait}
		case *partition.Position:
			*q = w.Position
		case *request:
			*q = request{Op: w.Op, Wait: w.Wait, ClientID: w.ClientID, Session: w.Session, Clean: w.Clean, Evicted: w.Evicted,
				Filter: w.Filter, From: w.From, Positions: w.Positions, Window: w.Window}
		}
		return nil
	}, err
}

func (legacyCodec) WriteResponse(out *gob.Encoder, h rpc.Header, body any) error {
	w := legacyResponse{Status: status(call.Retry)}
	switch r := body.(type) {
	case *partition.AppendResponse:
		w = legacyResponse{Offset: r.Offset}
		if r.Full {
			w.Status = status(call.Full)
		} else if r.OutOfOrder {
			w.Status = legacyOutOfOrder
		}
	case *partition.Page:
		w = legacyResponse{Records: r.Records, LogStart: r.LogStart, Offset: r.Next, End: r.HighWatermark, Epoch: r.LeaderEpoch}
	case *partition.Location:
		w = legacyResponse{Offset: r.Offset, LogStart: r.LogStart, End: r.HighWatermark, LogEnd: r.LogEnd, Epoch: r.LeaderEpoch}
	case **response:
		w = legacyResponse{Status: (*r).Status, Session: (*r).Session, Claims: (*r).Claims, Messages: (*r).Messages, From: (*r).From}
	}
	w.ID, w.Version = h.ID, h.Version
	return out.Encode(&w)
}

func (legacyCodec) ReadResponse(in *gob.Decoder) (rpc.Header, rpc.Body, error) {
	var w legacyResponse
	err := in.Decode(&w)
	retry := w.Status == status(call.Retry)
	return rpc.Header{ID: w.ID, Version: w.Version, Failed: retry, Retry: retry}, func(into any) error {
		switch r := into.(type) {
		case *partition.AppendResponse:
			*r = partition.AppendResponse{Offset: w.Offset, Full: w.Status == status(call.Full), OutOfOrder: w.Status == legacyOutOfOrder}
		case *partition.Page:
			*r = partition.Page{
				Next: w.Offset, Records: w.Records,
				LogStart: w.LogStart, Limit: w.End, HighWatermark: w.End, LeaderEpoch: w.Epoch,
			}
		case *partition.Location:
			*r = partition.Location{
				Offset: w.Offset, LeaderEpoch: w.Epoch,
				LogStart: w.LogStart, LastStable: w.End, HighWatermark: w.End, LogEnd: w.LogEnd,
			}
		case **response:
			*r = &response{Status: w.Status, Session: w.Session, Claims: w.Claims, Messages: w.Messages, From: w.From}
		}
		return nil
	}, err
}
