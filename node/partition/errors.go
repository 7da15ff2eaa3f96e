package partition

import "errors"

// The errors with which an Appender fails a record. Reads fail with the errors of package rpc.
var (
	// ErrClosed means that the appender was closed or its partition deleted. The record may be in the log.
	ErrClosed = errors.New("the appender is closed")
	// ErrShed means that the owner chose to drop the record.
	ErrShed = errors.New("the record was dropped before its append")
)
