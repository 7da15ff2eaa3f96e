// Package objstore keeps immutable objects in a directory or an S3 bucket.
//
// It uses no multipart upload, conditional write or overwrite, so no unfinished upload is left behind and any S3 will do.
// A request is tried once; callers decide about retries. One to S3 ends by itself if it makes no progress, while one to a
// directory waits as long as its file system does.
//
// Callers delete records on the word of this package, and a reply may come from any proxy or gateway on the way. So an upload
// counts by its checksum or by reading it back, an absence by S3's own error, a short object by the listing, and a listing if it
// is whole and in order. Every other reply is an error.
package objstore
