package objstore

import "errors"

// The classes of failure.
var (
	// ErrMissing means that the store itself has confirmed that the object does not exist.
	ErrMissing = errors.New("no such object")
	// ErrThrottled means that the store wants fewer requests.
	ErrThrottled = errors.New("the store is throttling")
	// ErrUnavailable is a failure that may resolve by itself. It includes a missing bucket, requests whose outcome is unknown,
	// and inconclusive replies.
	ErrUnavailable = errors.New("the store is unavailable")
	// ErrDenied is a failure that persists until an operator corrects a key, a permission, a quota, the address, a clock or a
	// certificate, or restores an archived object.
	ErrDenied = errors.New("access to the store failed")
	// ErrFenced is returned for Put and Delete by a store that this node may only read.
	ErrFenced = errors.New("this node does not write to the store")
)

// ErrMaybeEmptied marks an ErrUnavailable or ErrDenied that a store which has lost its contents could also answer, such as an unknown
// bucket or key. A failure without this mark says nothing about the objects.
var ErrMaybeEmptied = errors.New("the store may have lost its objects")

// MaybeEmptied adds ErrMaybeEmptied to an error, and keeps its text.
func MaybeEmptied(err error) error { return maybeEmptied{err} }

type maybeEmptied struct{ error }

func (e maybeEmptied) Unwrap() []error { return []error{e.error, ErrMaybeEmptied} }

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
