// Package backup makes the object store a backup of the whole cluster, and decides whether this node may write there.
//
// Under the cluster's id, the object owner/EPOCH marks who may write. A node writes only while the highest owner object is that
// of the epoch in its cluster state. So a restore fences the old cluster by adding a higher one, and a node that is pointed at
// the wrong store finds none. The controller keeps the last few cluster states under state/.
//
// A copy of a data directory has the same epoch as its original. So a node also compares its state with those backups, and does
// not write if they have a change that it lacks; see lineage.go.
package backup
