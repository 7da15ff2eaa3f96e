// Package storage tests what a broker process keeps on disk: compaction, retention, kept compression, several directories,
// full and damaged disks, crashes, and the data of earlier releases.
package storage
