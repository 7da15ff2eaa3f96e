// Package objstore keeps immutable objects in a directory or an S3 bucket.
//
// It uses no multipart upload, conditional write or overwrite, so no unfinished upload is left behind and any S3 will do.
// A request is tried once and ends by itself if the store hangs; callers decide about retries.
package objstore
