// Package membership makes a broker a member of a cluster: it opens the peer port, discovers the other nodes, founds or joins
// the cluster, and carries Raft's messages.
//
// A blank node, one without cluster state, joins the cluster that any node listed in --cluster belongs to. It founds a cluster
// only if every listed node answers, is blank and has the same list, and its own entry sorts first. So a list never founds two
// clusters, and wiped nodes never replace a cluster that still has a listed member.
//
// The member that a node contacts decides on its admission and audits it. Without a cluster secret, a secured member admits
// only the addresses in its own list, and accepts links only from the local users who run nodes.
package membership
