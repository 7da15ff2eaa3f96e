// Package delivery delivers the records of the partitions that this node leads to share groups (KIP-932). Group membership is
// the coordinator's job and is not checked here.
//
// A Partition is one group's state in one partition, called a share-partition: a queue.Window under a mutex, and the fetches
// that wait on it. It is loaded from kafka/sharestate on first use, and dropped when its leader epoch or state epoch changes,
// or when its group is idle.
//
// Members are spread over the event loops. Each loop acquires records under the mutex, encodes them outside it with its Reader,
// and releases those that did not fit. The loop's Writer makes acknowledgements durable. A failed write is retried, never
// rolled back.
//
// Waiting fetches form a FIFO. An event wakes only the first, which wakes the next if records are left.
//
// A window keeps suspected poison records apart only from other records of the same partition. Reader and Session extend that
// to all partitions of a fetch, and of a member on this node: see queue.Isolation.
//
// Lock order: Service.mu, Group.mu, Session.mu, Partition.mu. None is held over I/O.
package delivery
