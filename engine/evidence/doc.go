// Package evidence records how much a data directory can prove that it still has of the records that its replicas confirmed. After a
// restart, elections rely on it to keep a replica that may have lost acknowledged records from leading.
//
// # Invariants
//
//   - A loss is not forgotten before a registration of the broker has reported it. A second restart must not hide what the first has
//     found. After that, resetting or dropping the shard clears it (Healed).
//   - Evidence counts for one broker epoch, so an old copy of the directory proves nothing.
//   - A loss is saved before recovery removes its signs (AfterRecovery). A crash in between would otherwise erase both.
//   - Every failure errs toward Lost. If the file cannot be written it is removed, which needs no free space.
//
// A start calls Load, recovers the shards, and calls EndRecovery. A Keeper is safe for concurrent use once Load has returned. All its
// methods but Member, Active, Killed and Recovering may wait for the disk.
package evidence
