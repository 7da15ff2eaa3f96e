package producers

import "errors"

// The reasons to refuse an append. Package engine exports the same values, and explains them.
var (
	ErrOutOfOrderSequence   = errors.New("producer sequence is out of order")
	ErrInvalidProducerEpoch = errors.New("producer epoch is fenced")
	ErrUnknownProducer      = errors.New("the partition does not know the producer, whose earlier batches may have been refused: " +
		"retry from the oldest batch")
	ErrTooManyProducers = errors.New("the broker has no memory for more producers until others are idle: reuse producers, " +
		"or raise millrace.producers.bytes.max and restart the broker")
	ErrNotEnrolled       = errors.New("partition is not known to be part of the transaction")
	ErrOpenTransaction   = errors.New("another transaction of the producer is open")
	ErrCoordinatorFenced = errors.New("transaction coordinator is fenced")
)
