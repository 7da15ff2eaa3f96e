// Package membership makes a broker a member of a cluster: it opens the peer port, finds the other nodes, founds or joins, and
// carries Raft's messages.
//
// A blank node joins the cluster that any listed node belongs to. It founds one only if every listed node answers, is blank and has
// the same list, and its own entry sorts first. So a list never founds two clusters, and wiped nodes never replace one that still
// has a listed member.
//
// The member that a node asks decides on its admission and audits it. Without a cluster secret, a secured member admits only the
// addresses that it lists itself, and takes links only from the local users of nodes.
package membership
