package mqtt

import (
	"encoding/gob"

	"millrace/mqtt/session"
	"millrace/node/partition"
	"millrace/node/rpc"
)

// legacyCodec speaks the calls between nodes as the release of feature level 5 does: one request type and one response
// type for all of them, with the header's fields inside. Nothing else knows that form.
type legacyCodec struct {
	// onLink starts the server: that release wakes a coordinator by opening a link, without a call.
	onLink func() error
}

// The operations of that release that are now node/partition's, and the status that only they had.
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
	case opEvict:
		return evictCall.Name
	}
	return coordinatorCall.Name
}

func (legacyCodec) Carries(method string) bool {
	for op := legacyAppend; op <= opAcquire; op++ {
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
	return rpc.Header{Link: w.Link, ID: w.ID, Version: w.Version, Repeated: w.Repeated, Method: legacyMethod(w.Op)}, func(into any) error {
		switch q := into.(type) {
		case *partition.AppendRequest:
			*q = partition.AppendRequest{Shard: w.Position.Shard, Version: w.Version, Producer: w.Producer, Records: w.Records}
		case *partition.ReadRequest:
			*q = partition.ReadRequest{Shard: w.Position.Shard, Offset: w.Position.Offset, Isolation: isolation, Wait: w.Wait}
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
	w := legacyResponse{Status: statusRetry}
	switch r := body.(type) {
	case *partition.AppendResponse:
		w = (legacyResponse{Offset: r.Offset})
		if r.Full {
			w.Status = statusFull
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
	retry := w.Status == statusRetry
	return rpc.Header{ID: w.ID, Version: w.Version, Failed: retry, Retry: retry}, func(into any) error {
		switch r := into.(type) {
		case *partition.AppendResponse:
			*r = partition.AppendResponse{Offset: w.Offset, Full: w.Status == statusFull, OutOfOrder: w.Status == legacyOutOfOrder}
		case *partition.Page:
			*r = partition.Page{Next: w.Offset, Records: w.Records, LogStart: w.LogStart, Limit: w.End, HighWatermark: w.End, LeaderEpoch: w.Epoch}
		case *partition.Location:
			*r = partition.Location{Offset: w.Offset, LogStart: w.LogStart, LastStable: w.End, HighWatermark: w.End, LogEnd: w.LogEnd, LeaderEpoch: w.Epoch}
		case **response:
			*r = &response{Status: w.Status, Session: w.Session, Claims: w.Claims, Messages: w.Messages, From: w.From}
		}
		return nil
	}, err
}
