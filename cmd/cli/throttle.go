package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/remote"
	"millrace/internal/units"
	"millrace/meta/cluster"
)

// rateFlag is --throttle in bytes per second; 0 if it is not given.
type rateFlag int64

func (r *rateFlag) add(cmd *cobra.Command) {
	cmd.Flags().Var(r, "throttle",
		"bytes per second, like 50MB, that each broker may send and receive for new replicas; it ends with the moves")
}

func (r *rateFlag) Type() string   { return "rate" }
func (r *rateFlag) String() string { return fmt.Sprint(int64(*r)) }
func (r *rateFlag) Set(text string) error {
	n, err := units.Rate(text)
	*r = rateFlag(n)
	return err
}

// checkThrottle refuses a throttle that the brokers would ignore. It travels with each move in a tagged field, so that both end together.
func checkThrottle(ctx context.Context, s *remote.Session, v *clusterView) error {
	if level, _ := readLevels(ctx, s, v); level < int16(cluster.LevelMoveRate) {
		return fmt.Errorf("--throttle needs a millrace cluster at feature level %d or above, and this one reports %d: "+
			"upgrade it or, on Apache Kafka, use kafka-reassign-partitions.sh", cluster.LevelMoveRate, level)
	}
	return nil
}
