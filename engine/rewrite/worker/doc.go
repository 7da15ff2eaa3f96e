// Package worker runs the jobs of package rewrite in child processes, and bounds how many of them compress at once.
//
// A Worker shares only files and two pipes with its store, which sends a job and receives Reports. It has a process of its own because a
// long-running thread of low priority inside the broker stalls Go's scheduler and collector. The child inherits the directory's lock and
// dies with the broker. An urgent job, or one for which no process can be started, runs in the broker behind the same two pipes.
//
// A Pool bounds the workers that compress for all data directories of a node, and a Team starts the jobs of one directory on them.
// Compaction has a Worker outside the pool, so that neither kind of work can starve the other.
package worker
