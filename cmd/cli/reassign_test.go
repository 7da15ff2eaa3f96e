package cli

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestLoggedProgressEndsWithTheFinalLine(t *testing.T) {
	f := func(total int, want string) {
		t.Helper()
		var log strings.Builder
		done := -1
		err := (&App{Err: &log}).await(t.Context(), func() (string, bool, error) {
			done++
			return fmt.Sprintf("%d of %d", done, total), done == total, nil
		})
		bt.Want(t, "error", err, nil)
		bt.Want(t, "log", log.String(), want)
	}
	f(0, "")
	f(1, "0 of 1\n1 of 1\n")
}
