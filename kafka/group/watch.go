package group

import "millrace/kafka/group/consumer"

// Watch collects which groups of a Store have changed, for a reader that copies their state elsewhere. Changes of one
// group merge, so applying never waits for the reader.
type Watch struct {
	store  *Store
	notify func()

	// Guarded by the store's mutex.
	changed map[string]struct{}
	all     bool // any group may have changed
}

// watchedGroupsMax limits the IDs that a Watch remembers, since any number of groups may be created and deleted while its
// reader is stuck.
const watchedGroupsMax = 1 << 16

// Watch installs and returns the store's only watch. Initially all groups count as changed. notify is called under the store's
// lock when Take has something new to return; it must not block.
func (s *Store) Watch(notify func()) *Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watch = &Watch{store: s, notify: notify, all: true}
	return s.watch
}

// Close ends the watch.
func (w *Watch) Close() {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.store.watch = nil
}

// Take returns the groups that changed since the last call. If all is true, any group may have changed or been deleted.
func (w *Watch) Take() (changed map[string]struct{}, all bool) {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	changed, all = w.changed, w.all
	w.changed, w.all = nil, false
	return changed, all
}

// note marks a group as changed. Like noteAll, it may be called on a nil Watch.
func (w *Watch) note(id string) {
	switch {
	case w == nil || w.all:
	case len(w.changed) == watchedGroupsMax:
		w.noteAll()
	case w.changed == nil:
		w.changed = map[string]struct{}{id: {}}
		w.notify()
	default:
		w.changed[id] = struct{}{}
	}
}

func (w *Watch) noteAll() {
	if w != nil {
		w.changed, w.all = nil, true
		w.notify()
	}
}

// Membership returns the last generation of a classic group, or the changes that rebuild a consumer-protocol group. It returns
// neither if the group never had members or is of another kind. The caller must not modify the results.
func (s *Store) Membership(id string) (*Classic, []consumer.Change) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch g := s.groupLocked(id); {
	case g == nil:
		return nil, nil
	case g.kind == kindConsumer:
		return nil, g.state().rules().(*consumer.State).Changes()
	default:
		return g.classicCopy(), nil
	}
}
