package objstore

import "errors"

// The classes of failure.
var (
	// ErrMissing says that the store is there and the object is not, by the store's own word.
	ErrMissing = errors.New("no such object")
	// ErrThrottled asks for fewer requests.
	ErrThrottled = errors.New("the store is throttling")
	// ErrUnavailable may pass by itself. It includes a missing bucket, requests whose outcome is unknown, and replies that
	// prove nothing.
	ErrUnavailable = errors.New("the store is unavailable")
	// ErrDenied lasts until somebody corrects a key, a permission, a quota, the address, a clock or a certificate, or takes an
	// object out of an archive.
	ErrDenied = errors.New("access to the store failed")
	// ErrFenced is returned for Put and Delete by a store that this node may only read.
	ErrFenced = errors.New("this node does not write to the store")
)

// Op is a kind of request.
type Op string

// The kinds, by their names in S3.
const (
	OpPut    Op = "PUT"
	OpGet    Op = "GET"
	OpList   Op = "LIST"
	OpDelete Op = "DELETE"
)

// Ops returns all kinds.
func Ops() []Op { return []Op{OpPut, OpGet, OpList, OpDelete} }
