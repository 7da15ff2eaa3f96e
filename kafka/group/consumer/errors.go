package consumer

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Refusal is the error for a refused request. It unwraps to the Kafka protocol error.
type Refusal struct {
	Code    *kerr.Error
	Message string // What was wrong with the request, for the ErrorMessage field of the response.
}

// Error implements error.
func (r *Refusal) Error() string { return r.Code.Message + ": " + r.Message }

// Unwrap returns the Kafka protocol error.
func (r *Refusal) Unwrap() error { return r.Code }

// CodeOf returns the wire code and the message of an error of this package.
func CodeOf(err error) (int16, string) {
	if err == nil {
		return 0, ""
	}
	var r *Refusal
	if errors.As(err, &r) {
		return r.Code.Code, r.Message
	}
	return kerr.UnknownServerError.Code, err.Error()
}

func refuse(code *kerr.Error, format string, args ...any) error {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}
