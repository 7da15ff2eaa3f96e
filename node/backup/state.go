package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/node/membership"
	"millrace/objstore"
	"millrace/perf"
)

const (
	statePrefix      = "state/"
	stateVersion     = 1
	stateHeaderBytes = 4 + 1 + 8 + 1
	statesKept       = 10
	readPieceBytes   = 8 << 20
)

// ErrNewerFormat means that a backup was written by a later release.
var ErrNewerFormat = errors.New("it was written by a newer release: restore with that one")

var errDamaged = errors.New("it is damaged")

// State is one backup of the cluster state.
type State struct {
	Name       string // the name of its object
	Epoch      uint64 // the owner epoch under which it was written
	Taken      time.Time
	Protection membership.Protection // what the controller enforced
	Machines   []byte                // for meta.LoadBackup
}

func stateName(epoch, index uint64) string {
	return fmt.Sprintf("%s%020d-%020d", statePrefix, epoch, index)
}

func stateEpoch(name string) (epoch uint64, ok bool) {
	var index uint64
	_, err := fmt.Sscanf(name, statePrefix+"%d-%d", &epoch, &index)
	return epoch, err == nil && name == stateName(epoch, index)
}

func (s *State) protections() []*bool {
	return []*bool{&s.Protection.Logins, &s.Protection.Kafka, &s.Protection.ACLs}
}

// seal completes an object that has room for the header, followed by the state of the machines.
func (s *State) seal(object []byte) []byte {
	var bits byte
	for i, on := range s.protections() {
		if *on {
			bits |= 1 << i
		}
	}
	object[4], object[stateHeaderBytes-1] = stateVersion, bits
	binary.BigEndian.PutUint64(object[5:], uint64(s.Taken.UnixMilli()))
	binary.BigEndian.PutUint32(object, perf.UpdateCRC32C(0, object[4:]))
	return object
}

// decode takes an object or its beginning, and the checksum that the whole should begin with.
func (s *State) decode(src []byte, crc uint32) error {
	switch {
	case len(src) < stateHeaderBytes || binary.BigEndian.Uint32(src) != crc:
		return errDamaged
	case src[4] != stateVersion:
		return fmt.Errorf("version %d: %w", src[4], ErrNewerFormat)
	}
	s.Taken, s.Machines = time.UnixMilli(int64(binary.BigEndian.Uint64(src[5:]))), src[stateHeaderBytes:]
	for i, on := range s.protections() {
		*on = src[stateHeaderBytes-1]&(1<<i) != 0
	}
	return nil
}

// listStates returns the state objects up to an epoch, the newest first.
func listStates(ctx context.Context, store objstore.Store, epochMax uint64) ([]objstore.Object, error) {
	all, err := objstore.ListAll(ctx, store, statePrefix)
	slices.Reverse(all)
	return slices.DeleteFunc(all, func(o objstore.Object) bool {
		epoch, ok := stateEpoch(o.Name)
		return !ok || epoch > epochMax
	}), err
}

// NewestState reads the newest backup up to an epoch in a cluster's part of a store. It skips backups that are damaged or
// missing, and calls skipped for each.
func NewestState(ctx context.Context, store objstore.Store, epochMax uint64, skipped func(error)) (*State, error) {
	objects, err := listStates(ctx, store, epochMax)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		s, err := readState(ctx, store, o, allMachines)
		if err == nil {
			return s, nil
		}
		err = fmt.Errorf("%s: %w", o.Name, err)
		if !errors.Is(err, errDamaged) && !errors.Is(err, objstore.ErrMissing) {
			return nil, err
		}
		skipped(err)
	}
	if len(objects) > 0 {
		return nil, fmt.Errorf("none of the %d backups of the cluster state can be read", len(objects))
	}
	return nil, errors.New("there is no backup of the cluster state")
}

// An extent returns how many bytes of the machines' state are wanted, given its beginning and its size.
type extent func(head []byte, stateBytes int64) int64

func allMachines(_ []byte, stateBytes int64) int64 { return stateBytes }

// readState reads a backup. One that looks damaged is read a second time, since the damage may have happened in transit.
func readState(ctx context.Context, store objstore.Store, o objstore.Object, wanted extent) (s *State, err error) {
	s = &State{Name: o.Name}
	s.Epoch, _ = stateEpoch(o.Name)
	for range 2 {
		err = s.read(ctx, store, o, wanted)
		if !errors.Is(err, errDamaged) {
			break
		}
	}
	return s, err
}

// read verifies the whole object, piece by piece, and keeps what is wanted.
func (s *State) read(ctx context.Context, store objstore.Store, o objstore.Object, wanted extent) error {
	var kept []byte
	var crc uint32
	buffer := make([]byte, min(o.Size, readPieceBytes))
	for position := int64(0); position < o.Size; position += readPieceBytes {
		piece := buffer[:min(o.Size-position, readPieceBytes)]
		if n, err := store.GetRange(ctx, o.Name, position, piece); err != nil {
			return err
		} else if n < len(piece) || o.Size < stateHeaderBytes {
			return errDamaged
		}
		if position == 0 {
			kept = make([]byte, 0, stateHeaderBytes+wanted(piece[stateHeaderBytes:], o.Size-stateHeaderBytes))
			kept, piece = append(kept, piece[:4]...), piece[4:]
		}
		crc, kept = perf.UpdateCRC32C(crc, piece), append(kept, piece[:min(len(piece), cap(kept)-len(kept))]...)
	}
	return s.decode(kept, crc)
}

// Clusters returns the ids of the clusters that have a backup in a store. It lists a few objects of each directory, not all.
func Clusters(ctx context.Context, store objstore.Store) ([]string, error) {
	dirs, err := objstore.Directories(ctx, store, "")
	var ids []string
	for _, id := range dirs {
		states, err := listStates(ctx, objstore.Sub(store, id), ^uint64(0))
		if err != nil {
			return nil, err
		}
		if len(states) > 0 {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// saveState uploads the cluster state, unless the store already has this version.
func (b *Bucket) saveState(ctx context.Context) error {
	began, epoch := time.Now(), b.o.Cluster.Image().Store.Epoch
	if b.saved != stateName(epoch, uint64(b.o.Raft.Metrics().Applied.Load())) {
		index, object, err := b.o.Raft.Backup(ctx, make([]byte, stateHeaderBytes))
		if err != nil {
			return err
		}
		s := State{Name: stateName(epoch, index), Taken: began, Protection: b.o.Protection}
		if err := objstore.PutBytes(ctx, b, s.Name, s.seal(object)); err != nil {
			return err
		}
		b.lineage.remember(s.Name)
		b.saved, b.prunable = s.Name, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.backedUp = began
	return nil
}

// pruneStates deletes all but the newest backups. It keeps the last backup of each earlier epoch: after the recovery of an old
// copy, that is the only record of the topics which the copy lacks.
func (b *Bucket) pruneStates(ctx context.Context) error {
	if !b.prunable {
		return nil
	}
	all, err := listStates(ctx, b, b.o.Cluster.Image().Store.Epoch)
	if err != nil {
		return err
	}
	var failures []error
	for i := statesKept; i < len(all); i++ {
		epoch, _ := stateEpoch(all[i].Name)
		next, _ := stateEpoch(all[i-1].Name)
		// A repair can set Raft's index back, so the newest backup need not be the first.
		if epoch == next && all[i].Name != b.saved && len(failures) < statesKept {
			if err := b.Delete(ctx, all[i].Name); err != nil {
				failures = append(failures, err)
			}
		}
	}
	b.prunable = false // the next backup tries again
	return errors.Join(failures...)
}
