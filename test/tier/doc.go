// Package tier tests tiered storage against broker processes. The cases are listed by id in test/behaviour.md. The store
// is a directory, for faults behind an S3 proxy; under `make test-s3` it is a real server.
package tier
