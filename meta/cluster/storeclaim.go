package cluster

import (
	"context"
	"encoding/binary"
	"fmt"

	"millrace/internal/fields"
)

const kindClaimStore byte = 29

// StoreClaim is the cluster's claim on its object store. node/backup compares it with the owner objects in the store.
type StoreClaim struct {
	Epoch uint64 // Epoch of the cluster's owner object; 0 if it has never used a store.
	Drill bool   // The cluster was restored for a drill and never writes to the store.
}

// ClaimStore raises the epoch under which the cluster writes to its object store.
type ClaimStore struct {
	Epoch uint64
}

// AppendCommand implements Command.
func (c ClaimStore) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindClaimStore, commandVersion)
	return binary.AppendUvarint(dst, c.Epoch)
}

func parseClaimStore(r *reader) ClaimStore { return ClaimStore{Epoch: r.Uvarint()} }

func (c ClaimStore) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

func (c ClaimStore) run(t *transaction) Outcome {
	if err := t.next.Require(LevelTiering, "tiered storage"); err != nil {
		return Outcome{ErrUnsupportedLevel, err.Error()}
	}
	if c.Epoch <= t.next.Store.Epoch {
		return Outcome{ErrInvalidRequest, fmt.Sprintf("the object store was claimed under epoch %d meanwhile", t.next.Store.Epoch)}
	}

	t.next.Store.Epoch = c.Epoch
	return Outcome{}
}

// ClaimStore proposes the command, and returns a refusal as an error.
func (c *Client) ClaimStore(ctx context.Context, command ClaimStore) error {
	outcomes, err := c.outcomes(ctx, command)
	if err != nil {
		return err
	}
	return outcomes[0].Err()
}

func appendStoreClaim(dst []byte, c StoreClaim) []byte {
	dst = binary.AppendUvarint(dst, c.Epoch)
	return fields.AppendBool(dst, c.Drill)
}

func (r *reader) storeClaim() StoreClaim {
	return StoreClaim{
		Epoch: r.Uvarint(),
		Drill: r.Bool(),
	}
}
