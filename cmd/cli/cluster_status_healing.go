package cli

import (
	"context"
	"fmt"
	"io"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/meta/controller"
)

// healingStatus returns nil if self-healing is off, or the broker does not say.
func healingStatus(ctx context.Context, s *remote.Session) *controller.HealingStatus {
	byController, _ := clusterReport[*controller.HealingStatus](ctx, s, adminapi.TagHealing) // The rest of the status still holds.
	for _, status := range byController {
		return status
	}
	return nil
}

func writeHealing(w io.Writer, h *controller.HealingStatus) {
	if h == nil {
		return
	}

	fmt.Fprintf(w, "self-healing: %s running, %d queued\n", base.Count(int64(h.Running), "move"), h.Queued)
	for _, note := range h.Notes {
		escape.Fprintf(w, "  %s\n", note)
	}
}
