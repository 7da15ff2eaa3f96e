// Package delivery hands out the records of the partitions that this node leads to share groups (KIP-932). Membership is the
// coordinator's affair, and is not checked here.
//
// A Partition is one group's state in one partition, a share-partition: a queue.Window under a mutex, and the fetches that
// wait for it. It is loaded from kafka/sharestate when first used, and dropped when its leader epoch or state epoch is over.
// Members sit on different event loops. Each loop acquires under the mutex, encodes outside it with its Reader, and gives back
// what did not fit. Its Writer makes acknowledgements durable. A failed write is repeated and never rolled back.
//
// Waiting fetches form a FIFO. An event wakes only the first, which wakes the next if records are left.
//
// A window isolates suspect records only from its own others. Reader and Session extend that to all partitions of a fetch and of a
// member on this node: see queue.Isolation.
//
// Lock order: Service.mu, Group.mu, Session.mu, Partition.mu. None is held over I/O.
package delivery
