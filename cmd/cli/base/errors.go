package base

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/internal/escape"
)

// ErrQuiet makes a command exit with code 1 without a message, because it has already printed its own.
var ErrQuiet = errors.New("failed")

// UsageError is an error in the command line. It causes exit code 2.
type UsageError struct{ err error }

// Error returns the message of the wrapped error.
func (e *UsageError) Error() string { return e.err.Error() }

// Unwrap returns the wrapped error.
func (e *UsageError) Unwrap() error { return e.err }

// Usagef returns a UsageError.
func Usagef(format string, args ...any) error {
	return &UsageError{fmt.Errorf(format, args...)}
}

// RightHint is the advice for a request that the ACLs deny.
const RightHint = "this user lacks a permission; the broker's audit log names it, and `millrace acl allow` grants it"

// PrintError prints err. It escapes the text, which may quote what a client or a broker sent.
func PrintError(w io.Writer, err error) {
	text := err.Error()
	if strings.Contains(text, "_AUTHORIZATION_FAILED") && !strings.Contains(text, RightHint) { // kadm does not always wrap the code
		text = strings.TrimSuffix(Brief(err), ".") + "; " + RightHint
	}
	fmt.Fprintf(w, "millrace: %s\n", escape.Text(text))
}

// IsBrokenPipe reports whether the reader of the output has exited, as `head` does. That is not a failure.
func IsBrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

// Brief returns the error's text without the generic description of its Kafka error code.
func Brief(err error) string {
	text := err.Error()
	var protocol *kerr.Error
	if errors.As(err, &protocol) {
		text = strings.Replace(text, protocol.Error(), protocol.Message, 1)
	}
	return text
}

// ErrDrift makes a command exit with code 3 without a message.
var ErrDrift = errors.New("the cluster differs from the files")
