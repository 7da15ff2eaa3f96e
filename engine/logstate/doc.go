// Package logstate is the contract between a shard and the state that is derived from its log, such as producers, transactions and
// leader epochs.
//
// # Invariants
//
//   - Each append gets Note when its offsets are assigned, and later Confirm or Undo. The next append has to be validated against
//     it before it is written.
//   - Recovery calls Load, cuts back to where its scan begins, and calls Note for each append from there on.
//   - A truncation is prepared in every state before it is applied in any, and applying cannot fail. So the states never disagree
//     on the log end.
//   - Checkpoints are incremental. One that is not committed must be given back by its retry, or its changes would never be saved.
//   - All methods are called under the shard's lock, or before the shard is shared. Cut may release it to read the log (Cut.Unlocked).
//     Note and Confirm are on the append path, and must not allocate in the steady state.
package logstate
