// Package setaside keeps the logs and segment files that are out of service, but may hold the only intact copy of a record. It offers
// their records to repairs, and deletes them once they are needless. The engine renames the files, and node/repair decides when to try.
//
// # Invariants
//
//   - Discarding removes a segment only if copies.MayGo allows it for all its records. Bytes that cannot be read count as records.
//     Truncated records do not, nor do a moved log's uncommitted records that no replica has. Delete checks nothing.
//   - A replica must match a damaged log or a cut file in offset and leader epoch, because an election may have reused the offsets.
//     For a moved log the offsets are enough.
//   - A name's suffix marks what is set aside, so a start finds everything again by listing directories. A moved log also has a file
//     that describes it (MovedLog).
//   - Nobody writes the segments, so reading them needs no lock.
package setaside
