// Package progress judges whether consumers are all right. From a short history it decides, for each group and partition, whether
// the committed offset advances by reading, and if not, why. It is pure: observations and the time come in, reports go out.
//
// The owner of a History runs rounds. It calls Observe for each group, sends the Questions to the partitions' leaders, which compute
// each Answer from their Log, and passes those to Judge. Times are in seconds, by the brokers' clocks. The timestamps of records
// count only where retention goes by them.
//
// Each round updates the parts of every bookmark, derives its facts from them (facts.go), and looks the verdict up in a table of
// rules (rules.go), which sees nothing else. A judgement affects later rounds in three ways:
//
//   - waiting.stuck keeps a stall until the offset advances, so that a change of members does not excuse it.
//   - countLoss counts what a blocked or stopped consumer loses, and expects no reading of one that stands still.
//   - ask wants a forecast only after a verdict other than Current or Unknown, which spares the leaders that work for healthy
//     groups. So the fact expiring comes a round after such a verdict at the earliest.
//
// # Terms
//
//   - A bookmark is one group's state in one partition.
//   - A record is unread if it lies at or after the committed offset, and a read_committed consumer would get it.
//   - A bookmark is attended if something ought to be reading it: a member subscribes to its topic, or consumers
//     that assign partitions themselves keep committing in that topic. A job between two runs and a service that has
//     crashed look the same to a broker, so a bookmark that is not attended is in trouble only once records are at stake.
//   - A reader is a member with all its bookmarks, or all the bookmarks of a group that have no member. A consumer with a backlog
//     works through one partition's fetch after the other, so only the pace of a whole reader says whether it catches up.
package progress
