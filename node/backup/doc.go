// Package backup makes the object store a backup of the whole cluster, and decides whether this node may write there.
//
// Below the cluster's id, owner/EPOCH marks who writes. A node writes only while the highest owner object is that of the epoch in
// its cluster state. So a restore fences the old cluster by adding a higher one, and a node that is pointed at the wrong store
// finds none. The controller keeps the last few cluster states under state/.
package backup
