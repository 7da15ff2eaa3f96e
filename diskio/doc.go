// Package diskio provides file I/O for the engine: writes and batched fsyncs through io_uring or ordinary system calls, memory
// mappings for reads, and probes of page cache residency and of what the file system supports. It knows nothing of records,
// offsets or topics.
//
// One interface, FS, covers two backends (ring and posix) and the simulated disk of diskio/disktest. All uses of unsafe,
// io_uring and mmap stay behind it.
package diskio
