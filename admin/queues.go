package admin

import (
	"context"

	"millrace/admin/census"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
	"millrace/kafka/group"
	"millrace/kafka/group/progress"
)

// queueRow is a partition of a share group in /api/group. Start offset and lag are null while its leader does not answer.
type queueRow struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Start       *int64 `json:"start_offset"` // the oldest unfinished record, if there is lag
	Lag         *int64 `json:"lag"`
	Locked      int64  `json:"locked"`
	Retrying    int64  `json:"awaiting_retry"`
	DeadLetters int64  `json:"dead_letters_waiting"`
	Holder      string `json:"holder"`     // The member that holds the oldest unfinished record.
	Deliveries  int16  `json:"deliveries"` // The delivery count of that record.
	Problem     string `json:"problem"`
	*progress.Status
}

// queuesOf returns the partitions of share groups, by group. It does not wait for a node that is frozen.
func (v *view) queuesOf(groups []group.Summary) map[string][]queueRow {
	var ids []string
	for _, g := range groups {
		if g.Type == group.TypeShare {
			ids = append(ids, g.ID)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), surveyTimeout)
	defer cancel()
	queues, _ := v.Kafka.Queues(ctx, ids, census.LagsMax)
	rows := map[string][]queueRow{}
	for _, q := range queues {
		row := queueRow{Topic: q.Topic, Partition: q.Partition, Locked: q.Locked, Retrying: q.Retrying, DeadLetters: q.DeadLetters,
			Holder: escape.ID(q.Holder), Deliveries: q.Deliveries, Problem: q.Problem}
		if census.Measured(&q) {
			row.Start, row.Lag = &q.Start, &q.Lag
		}
		rows[q.Group] = append(rows[q.Group], row)
	}
	return rows
}

// sumQueues adds up the lags of queues.
func sumQueues(queues []queueRow) (sum coordinator.LagSum) {
	for _, q := range queues {
		if q.Lag == nil {
			sum.Unknown++
			continue
		}
		sum.Offsets++
		sum.Lag += *q.Lag
	}
	return sum
}
