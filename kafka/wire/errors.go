package wire

// Fault says why a request is malformed. Every fault closes the connection.
type Fault uint8

// The faults.
const (
	ErrTruncated Fault = iota + 1
	ErrLength
	ErrNull
	ErrElements
	ErrTags
	ErrTagSize
)

func (f Fault) Error() string {
	return [...]string{
		ErrTruncated: "request ends before its fields do",
		ErrLength:    "a length in the request reaches beyond its end",
		ErrNull:      "a field that must have a value is null",
		ErrElements:  "an array in the request declares too many elements",
		ErrTags:      "the request declares too many tagged fields",
		ErrTagSize:   "a tagged field in the request is longer than its value",
	}[f]
}
