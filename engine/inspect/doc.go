// Package inspect verifies and repairs a data directory without opening it as a store.
//
// Walk takes no lock and writes nothing, so a broker may change the files under it. What a write in progress or a deletion could
// explain is therefore read again before it counts as damage. Repair holds the directory's lock, and deletes no records.
//
// A segment or a size is "recorded" if the index store has it, which shows that it was once durable.
package inspect
