// Package errcode holds Kafka's error codes, and is the only place that turns errors of the layers below into them.
package errcode

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/fetchsession"
	"millrace/kafka/recordbatch"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/replication"
)

// The error codes that this broker sends, named as in the protocol guide.
const (
	UnknownServerError                 int16 = -1
	None                               int16 = 0
	OffsetOutOfRange                   int16 = 1
	CorruptMessage                     int16 = 2
	UnknownTopicOrPartition            int16 = 3
	LeaderNotAvailable                 int16 = 5
	NotLeaderOrFollower                int16 = 6
	RequestTimedOut                    int16 = 7
	ReplicaNotAvailable                int16 = 9
	MessageTooLarge                    int16 = 10
	CoordinatorLoadInProgress          int16 = 14
	CoordinatorNotAvailable            int16 = 15
	NotCoordinator                     int16 = 16
	InvalidTopic                       int16 = 17
	NotEnoughReplicas                  int16 = 19
	NotEnoughReplicasAfterAppend       int16 = 20
	InvalidRequiredAcks                int16 = 21
	InconsistentGroupProtocol          int16 = 23
	InvalidGroupID                     int16 = 24
	TopicAuthorizationFailed           int16 = 29
	GroupAuthorizationFailed           int16 = 30
	ClusterAuthorizationFailed         int16 = 31
	InvalidTimestamp                   int16 = 32
	UnsupportedSASLMechanism           int16 = 33
	IllegalSASLState                   int16 = 34
	UnsupportedVersion                 int16 = 35
	TopicAlreadyExists                 int16 = 36
	InvalidPartitions                  int16 = 37
	InvalidReplicationFactor           int16 = 38
	InvalidReplicaAssignment           int16 = 39
	InvalidConfig                      int16 = 40
	NotController                      int16 = 41
	InvalidRequest                     int16 = 42
	PolicyViolation                    int16 = 44
	OutOfOrderSequence                 int16 = 45
	InvalidProducerEpoch               int16 = 47
	InvalidTxnState                    int16 = 48
	InvalidProducerIDMapping           int16 = 49
	ConcurrentTransactions             int16 = 51
	TransactionCoordinatorFenced       int16 = 52
	TransactionalIDAuthorizationFailed int16 = 53
	SecurityDisabled                   int16 = 54
	OperationNotAttempted              int16 = 55
	KafkaStorageError                  int16 = 56
	LogDirNotFound                     int16 = 57
	SASLAuthenticationFailed           int16 = 58
	FetchSessionIDNotFound             int16 = 70
	InvalidFetchSessionEpoch           int16 = 71
	TopicDeletionDisabled              int16 = 73
	FencedLeaderEpoch                  int16 = 74
	UnknownLeaderEpoch                 int16 = 75
	UnsupportedCompressionType         int16 = 76
	StaleBrokerEpoch                   int16 = 77
	OffsetNotAvailable                 int16 = 78
	PreferredLeaderNotAvailable        int16 = 80
	EligibleLeadersNotAvailable        int16 = 83
	ElectionNotNeeded                  int16 = 84
	NoReassignmentInProgress           int16 = 85
	InvalidRecord                      int16 = 87
	UnstableOffsetCommit               int16 = 88
	ThrottlingQuotaExceeded            int16 = 89
	ProducerFenced                     int16 = 90
	ResourceNotFound                   int16 = 91
	DuplicateResource                  int16 = 92
	UnacceptableCredential             int16 = 93
	InvalidUpdateVersion               int16 = 95
	UnknownTopicID                     int16 = 100
	BrokerIDNotRegistered              int16 = 102
	InconsistentTopicID                int16 = 103
	TransactionalIDNotFound            int16 = 105
	FetchSessionTopicIDError           int16 = 106
	MismatchedEndpointType             int16 = 114
	UnsupportedEndpointType            int16 = 115
	TransactionAbortable               int16 = 120
	InvalidRecordState                 int16 = 121
	ShareSessionNotFound               int16 = 122
	InvalidShareSessionEpoch           int16 = 123
	InvalidRegularExpression           int16 = 128
	RebootstrapRequired                int16 = 129
	ShareSessionLimitReached           int16 = 133
)

// Of returns the code for an error from the node, the engine, the batch codec or a Raft proposal. Unknown errors are
// UNKNOWN_SERVER_ERROR.
func Of(err error) int16 {
	switch err { // Errors that are common on the hot path are matched without unwrapping or allocating.
	case nil:
		return None
	case node.ErrUnknownTopic, node.ErrUnknownPartition:
		return UnknownTopicOrPartition
	case node.ErrUnknownTopicID:
		return UnknownTopicID
	case node.ErrInternalTopic, node.ErrShareStateTopic, node.ErrMQTTTopic:
		return InvalidTopic
	case node.ErrMirrorTopic:
		return PolicyViolation
	case node.ErrDenied:
		return TopicAuthorizationFailed
	case node.ErrNotLeader:
		return NotLeaderOrFollower
	}
	return ofWrapped(err)
}

func ofWrapped(err error) int16 {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(t error) bool { return errors.Is(err, t) })
	}
	var wire *kerr.Error
	switch {
	case errors.As(err, &wire): // Returned by the coordinators.
		return wire.Code
	case is(engine.ErrFencedEpoch):
		return FencedLeaderEpoch
	case is(engine.ErrUnknownEpoch):
		return UnknownLeaderEpoch
	case is(engine.ErrOutOfOrderSequence):
		return OutOfOrderSequence
	case is(engine.ErrInvalidProducerEpoch):
		return InvalidProducerEpoch
	case is(engine.ErrOpenTransaction):
		return InvalidTxnState
	case is(engine.ErrCoordinatorFenced):
		return TransactionCoordinatorFenced
	case is(engine.ErrOffsetOutOfRange):
		return OffsetOutOfRange
	case is(engine.ErrShardDeleted):
		return UnknownTopicOrPartition
	case is(engine.ErrBackpressure, recordbatch.ErrMemory, context.DeadlineExceeded, meta.ErrUnknownOutcome):
		return RequestTimedOut // retriable
	case is(engine.ErrClosed, engine.ErrNotLeader, engine.ErrStalled, node.ErrNotLeader):
		return NotLeaderOrFollower
	case is(node.ErrUnderMinISR, engine.ErrTooManyProducers, engine.ErrUnknownProducer):
		return NotEnoughReplicas // Every client retries it, and knows that nothing was stored.
	case is(replication.ErrISRShrank, engine.ErrDamagedAppend):
		return NotEnoughReplicasAfterAppend
	case is(engine.ErrCorrupt, model.ErrChecksum, model.ErrNotAppend, model.ErrForeign, model.ErrMalformed, model.ErrShort):
		return CorruptMessage
	case is(engine.ErrStorage, meta.ErrShort, meta.ErrFailed):
		return KafkaStorageError
	case is(recordbatch.ErrCorrupt):
		return CorruptMessage
	case is(recordbatch.ErrTooLarge):
		return MessageTooLarge
	case is(recordbatch.ErrTimestamp):
		return InvalidTimestamp
	case is(recordbatch.ErrUnsupportedCodec):
		return UnsupportedCompressionType
	case is(recordbatch.ErrInvalidRecord):
		return InvalidRecord
	case is(recordbatch.ErrTransactional):
		return TransactionalIDAuthorizationFailed
	case is(fetchsession.ErrNotFound):
		return FetchSessionIDNotFound
	case is(fetchsession.ErrInvalidEpoch):
		return InvalidFetchSessionEpoch
	case is(fetchsession.ErrTopicID):
		return FetchSessionTopicIDError
	case is(cluster.ErrLevel):
		return UnsupportedVersion
	case is(meta.ErrNotLeader, meta.ErrRemoved):
		return NotController
	case is(context.Canceled, meta.ErrClosed):
		return NotController // The broker is shutting down.
	default:
		return UnknownServerError
	}
}

// AsError returns an error that Of turns into code; nil for None.
func AsError(code int16) error { return kerr.ErrorForCode(code) }

// OfConfig returns the code for a refused config change. As in Kafka, that is INVALID_REQUEST if the config is not dynamic or
// the value is null, and INVALID_CONFIG otherwise.
func OfConfig(err error) int16 {
	if e := (*config.Error)(nil); errors.As(err, &e) && (e.Kind == config.KindNotDynamic || e.Kind == config.KindNull) {
		return InvalidRequest
	}
	return InvalidConfig
}

// OfOutcome returns the code for the outcome of a cluster state command.
func OfOutcome(o cluster.Code) int16 {
	switch o {
	case cluster.OK:
		return None
	case cluster.ErrTopicExists:
		return TopicAlreadyExists
	case cluster.ErrUnknownTopic:
		return UnknownTopicOrPartition
	case cluster.ErrUnknownTopicID:
		return UnknownTopicID
	case cluster.ErrInvalidName, cluster.ErrNameCollision:
		return InvalidTopic
	case cluster.ErrInvalidPartitions:
		return InvalidPartitions
	case cluster.ErrTooManyPartitions, cluster.ErrMirror:
		return PolicyViolation
	case cluster.ErrInvalidReplicationFactor:
		return InvalidReplicationFactor
	case cluster.ErrInvalidAssignment:
		return InvalidReplicaAssignment
	case cluster.ErrInvalidRequest, cluster.ErrUnknownBroker:
		return InvalidRequest
	case cluster.ErrInvalidConfig:
		return InvalidConfig
	case cluster.ErrStaleBroker:
		return StaleBrokerEpoch
	case cluster.ErrPreferredUnavailable:
		return PreferredLeaderNotAvailable
	case cluster.ErrNoEligibleLeader:
		return EligibleLeadersNotAvailable
	case cluster.ErrElectionNotNeeded:
		return ElectionNotNeeded
	case cluster.ErrNoReassignment:
		return NoReassignmentInProgress
	case cluster.ErrUnsupportedLevel:
		return InvalidUpdateVersion
	case cluster.ErrInvalidCredential:
		return UnacceptableCredential
	case cluster.ErrUnknownCredential:
		return ResourceNotFound
	case cluster.ErrConflict:
		return RequestTimedOut // Concurrent changes kept winning; the code is retriable.
	default:
		return UnknownServerError
	}
}
