package brokertest

// Kafka's error codes, written out so that the tests do not depend on the broker's own table.
const (
	ErrNone                    = 0
	ErrOffsetOutOfRange        = 1
	ErrCorruptMessage          = 2
	ErrUnknownTopicOrPartition = 3
	ErrLeaderNotAvailable      = 5
	ErrNotLeader               = 6
	ErrMessageTooLarge         = 10
	ErrMetadataTooLarge        = 12
	ErrNetwork                 = 13
	ErrNotCoordinator          = 16
	ErrInvalidTopic            = 17
	ErrRecordListTooLarge      = 18
	ErrInvalidRequiredAcks     = 21
	ErrIllegalGeneration       = 22
	ErrInconsistentProtocol    = 23
	ErrInvalidGroup            = 24
	ErrUnknownMember           = 25
	ErrInvalidSession          = 26
	ErrRebalance               = 27
	ErrInvalidTimestamp        = 32
	ErrUnsupportedVersion      = 35
	ErrTopicExists             = 36
	ErrInvalidPartitions       = 37
	ErrInvalidReplication      = 38
	ErrInvalidAssignment       = 39
	ErrInvalidConfig           = 40
	ErrInvalidRequest          = 42
	ErrPolicyViolation         = 44
	ErrOutOfOrderSequence      = 45
	ErrInvalidProducerEpoch    = 47
	ErrKafkaStorage            = 56
	ErrNonEmptyGroup           = 68
	ErrGroupNotFound           = 69
	ErrFetchSessionNotFound    = 70
	ErrInvalidFetchEpoch       = 71
	ErrFencedLeaderEpoch       = 74
	ErrUnknownLeaderEpoch      = 75
	ErrUnsupportedCompression  = 76
	ErrMemberIDRequired        = 79
	ErrGroupMaxSize            = 81
	ErrFencedInstance          = 82
	ErrSubscribed              = 86
	ErrInvalidRecord           = 87
	ErrThrottlingQuotaExceeded = 89
	ErrUnknownTopicID          = 100
	ErrInconsistentTopicID     = 103
	ErrFetchSessionTopicID     = 106
	ErrFencedEpoch             = 110
	ErrUnreleasedInstance      = 111
	ErrUnsupportedAssignor     = 112
	ErrStaleEpoch              = 113
	ErrInvalidRegex            = 128
	ErrRebootstrapRequired     = 129
)
