// Package objstore keeps immutable objects in a directory or an S3 bucket.
//
// It uses no multipart upload, conditional write or overwrite, so no unfinished upload is left behind and any S3 will do.
// A request is tried once; callers decide about retries. One to S3 ends by itself if the server hangs, while one to a directory
// waits as long as its file system does.
package objstore
