// Package intact tells from the simulated disks and the object store which intact copies of a record exist. It asks no broker, and
// shares only the formats with them, so that a bug in their scanner or their bookkeeping cannot hide itself.
//
// Disks are read as their devices hold them, so neither the page cache nor an injected fault has a say. Nothing here blocks.
package intact
