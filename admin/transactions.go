package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/admin/census"
	"millrace/internal/escape"
	"millrace/kafka/txn"
)

const (
	queryHeld = "admin.held"
	// heldShownMax limits the partitions listed in one row.
	heldShownMax = 50
	stateHanging = "Hanging"
)

func (v *view) ownHeldShards(struct{}) []census.HeldShard { return census.LedHeldShards(v.Node) }

// transactionRow is a transaction in /api/transactions.
type transactionRow struct {
	ID            string          `json:"transactional_id"` // empty if it hangs
	State         string          `json:"state"`
	ProducerID    int64           `json:"producer_id"`
	AgeSeconds    float64         `json:"age_seconds"`
	TimeoutMillis int32           `json:"timeout_ms"` // 0 if it hangs
	Held          []heldPartition `json:"held"`
	HeldLeft      int             `json:"held_left"` // Partitions omitted from Held.
	Command       string          `json:"command"`   // The command that aborts it; empty once it is decided.
}

// heldPartition is a partition in which a transaction has records.
type heldPartition struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	StartOffset int64  `json:"start_offset"`
	Records     int64  `json:"records"` // Offsets from StartOffset to the high watermark.
}

// transactionState is the response of /api/transactions.
type transactionState struct {
	List[transactionRow]
	Hanging int `json:"hanging"`
	// Stale reports that the coordinator did not answer. The rows then come from this node's stored state, and none is marked
	// as hanging.
	Stale        bool    `json:"stale"`
	NodesMissing []int32 `json:"nodes_missing"`
}

// surveyTransactions joins the coordinator's open transactions with those of the partition leaders.
func (v *view) surveyTransactions([]transactionState, float64) []transactionState {
	state, image := transactionState{NodesMissing: []int32{}}, v.Image()
	began := time.Now()
	unfinished, current := v.Kafka.Groups().UnfinishedTransactions()
	leaders := survey(v, queryHeld, v.ownHeldShards, struct{}{})
	// A transaction older than this was open in its partition both before and after the coordinator answered.
	denied := time.Since(began) + time.Second
	state.Stale = !current
	byProducer := map[int64]int{}
	for i, t := range unfinished {
		row := transactionRow{
			ID: escape.ID(t.ID), State: t.Phase.String(), ProducerID: t.Marker.ID, AgeSeconds: t.Age.Seconds(), TimeoutMillis: t.Timeout,
		}
		if t.Phase == txn.Ongoing {
			row.ProducerID, row.Command = t.Producer.ID, "millrace transaction abort --transactional-id "+escape.Word(row.ID)
		}
		byProducer[row.ProducerID], state.Rows = i, append(state.Rows, row)
	}
	for _, b := range image.Brokers() {
		shards, answered := leaders[b.NodeID]
		if !answered {
			state.NodesMissing = append(state.NodesMissing, b.NodeID)
		}
		for _, h := range shards {
			topic := image.TopicByID(h.ID.Topic)
			if topic == nil {
				continue
			}
			for _, o := range h.Open {
				held := heldPartition{topic.Name, h.ID.Partition, o.First, max(h.HighWatermark-o.First, 0)}
				if i, ok := byProducer[o.ProducerID]; ok && unfinished[i].Includes(h.ID, o.ProducerEpoch) {
					state.Rows[i].Held = append(state.Rows[i].Held, held)
				} else if current && o.Age > denied {
					command := fmt.Sprintf("millrace transaction abort --topic %s --partition %d --start-offset %d",
						held.Topic, held.Partition, o.First)
					state.Rows = append(state.Rows, transactionRow{
						State: stateHanging, ProducerID: o.ProducerID, AgeSeconds: o.Age.Seconds(),
						Held: []heldPartition{held}, Command: command,
					})
				}
			}
		}
	}
	return []transactionState{state}
}

// transactions lists the hanging transactions first, then the others, oldest first.
func (v *view) transactions(p *parameters) (any, error) {
	state := v.transactionBoard.look(v.surveyTransactions)[0]
	rows, hanging := visibleTransactions(p.caller, state.Rows)
	state.Hanging = hanging
	state.List = listed(p, rows, func(t *transactionRow) string { return t.ID }, func(a, b *transactionRow) int {
		hangingFirst := oneIf(b.State == stateHanging) - oneIf(a.State == stateHanging)
		return cmp.Or(hangingFirst, cmp.Compare(b.AgeSeconds, a.AgeSeconds), strings.Compare(a.ID, b.ID))
	})
	return state, nil
}

// visibleTransactions returns the rows as a caller may see them, and how many of those hang.
func visibleTransactions(c caller, all []transactionRow) (rows []transactionRow, hanging int) {
	for _, row := range all {
		row.Held = append([]heldPartition{}, visible(c, acl.Topic, row.Held, func(h *heldPartition) string { return h.Topic })...)
		hangs := row.State == stateHanging
		if hangs && len(row.Held) == 0 || !hangs && !c.sees(acl.TransactionalID, escape.ParseID(row.ID)) {
			continue
		}

		slices.SortFunc(row.Held, func(a, b heldPartition) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		shown := min(len(row.Held), heldShownMax)
		row.HeldLeft = len(row.Held) - shown
		row.Held = row.Held[:shown]
		rows = append(rows, row)
		hanging += oneIf(hangs)
	}
	return rows, hanging
}
