// Package objstore keeps immutable objects in a directory or an S3 bucket.
//
// It uses no multipart uploads, conditional writes or overwrites, so it leaves no unfinished uploads behind and works with any
// S3 implementation. Each request is tried once; callers decide about retries. An S3 request times out if it makes no progress,
// while a directory request blocks as long as its file system does.
//
// Callers delete records based on this package's results, and a reply may come from any proxy or gateway on the way. So every
// result needs proof: an upload needs a matching checksum or a successful read-back, a missing object needs S3's own error
// code, a short object needs the listing to agree, and a listing must be complete and in order. Any other reply is an error.
package objstore
