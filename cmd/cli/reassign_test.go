package cli

import (
	"fmt"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
	bt "millrace/test/brokertest"
)

func TestLoggedProgressEndsWithTheFinalLine(t *testing.T) {
	f := func(total int, want string) {
		t.Helper()
		var log strings.Builder
		done := -1
		err := await(t.Context(), &base.App{Err: &log}, func() (string, bool, error) {
			done++
			return fmt.Sprintf("%d of %d", done, total), done == total, nil
		})
		bt.Want(t, "error", err, nil)
		bt.Want(t, "log", log.String(), want)
	}
	f(0, "")
	f(1, "0 of 1\n1 of 1\n")
}
