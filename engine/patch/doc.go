// Package patch decides whether another copy of a log may replace damaged appends. It is pure.
//
// Two logs that have the same leader epoch at an offset hold the same records up to there. Their bytes still differ where one
// has unpacked an append, which is harmless. They also differ where compaction has gone further in one of them, and then a careless patch
// would bring deleted keys or aborted records back.
package patch
