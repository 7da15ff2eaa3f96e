package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"millrace/perf"
)

// Encryption is the server-side encryption that uploads request.
type Encryption string

// The kinds of server-side encryption. With any other value, the bucket's default applies.
const (
	SSES3  Encryption = "sse-s3"
	SSEKMS Encryption = "sse-kms"
)

// Addressing says whether a request names its bucket in the path or in the host name.
type Addressing string

// The addressing styles. With any other value, Amazon, Google and Alibaba use virtual hosts and all other servers use paths.
const (
	PathStyle   Addressing = "path"
	VirtualHost Addressing = "virtual"
)

// S3Options configure the location of a bucket and the credentials for it.
type S3Options struct {
	Endpoint   string // http://HOST[:PORT] or https://HOST[:PORT]
	Region     string
	Bucket     string
	Addressing Addressing
	CAFile     string                                // PEM; if empty, the system's CAs are used
	Proxy      func(*http.Request) (*url.URL, error) // nil for no proxy

	Encryption Encryption
	KMSKeyID   string // for SSEKMS; if empty, the store chooses

	// The first of these three that is set provides the key.
	Instance bool   // ask the metadata service of the machine, container or pod
	KeyFile  string // in the format of ~/.aws/credentials; read for each request, so that keys can be rotated
	Key      Key
}

// S3 is a Store in a bucket.
type S3 struct {
	client     minio.Core
	transport  *transport
	options    S3Options
	encryption encrypt.ServerSide // nil if none is requested
	versioned  atomic.Bool
}

// NewS3 returns a store for a bucket. It sends no request, so problems with the bucket or the key appear only in the errors of
// its methods.
func NewS3(o S3Options) (*S3, error) {
	endpoint, err := url.Parse(o.Endpoint)
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" || endpoint.User != nil ||
		strings.Trim(endpoint.Path, "/") != "" || endpoint.RawQuery != "" {
		return nil, errors.New("the endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without a key, bucket or path")
	}
	lookup := minio.BucketLookupAuto
	switch o.Addressing {
	case PathStyle:
		lookup = minio.BucketLookupPath
	case VirtualHost:
		if net.ParseIP(endpoint.Hostname()) != nil {
			return nil, fmt.Errorf("millrace.tier.addressing=virtual needs a host name, but endpoint %s is an IP address: "+
				"use path addressing", o.Endpoint)
		}
		lookup = minio.BucketLookupDNS
	}
	s := &S3{options: o}
	switch o.Encryption {
	case SSES3:
		s.encryption = encrypt.NewSSE()
	case SSEKMS:
		s.encryption, err = encrypt.NewSSEKMS(o.KMSKeyID, nil)
		if err != nil {
			return nil, err
		}
	}
	s.transport, err = newTransport(o)
	if err != nil {
		return nil, err
	}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{Creds: credentials.New(o.provider()), Secure: endpoint.Scheme == "https",
		Transport: s.transport, Region: o.Region, BucketLookup: lookup, MaxRetries: 1})
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", o.Endpoint, err)
	}
	client.SetS3EnableDualstack(false) // VPC endpoints do not serve the dual-stack names
	s.client = *client
	return s, nil
}

// Close closes the idle connections.
func (s *S3) Close() { s.transport.connections.CloseIdleConnections() }

// Put implements Store. The store checks Content-MD5, so the payload need not be signed.
func (s *S3) Put(ctx context.Context, name string, body io.ReaderAt, size int64) (Object, error) {
	etag, readBack, err := s.put(ctx, name, body, size)
	if err != nil {
		return Object{ReadBack: readBack}, s.explain(ctx, OpPut, name, err)
	}
	return Object{Name: name, Size: size, ETag: etag, ReadBack: readBack}, nil
}

func (s *S3) put(ctx context.Context, name string, body io.ReaderAt, size int64) (etag string, readBack bool, _ error) {
	content := func() io.Reader { return io.NewSectionReader(body, 0, size) }
	hash := md5.New()
	if _, err := io.CopyN(perf.YieldingWriter{Writer: hash}, content(), size); err != nil {
		return "", false, err
	}
	sum := hash.Sum(nil)
	plainETag := hex.EncodeToString(sum)

	reply, err := s.client.PutObject(ctx, s.options.Bucket, name, content(), size, base64.StdEncoding.EncodeToString(sum), "",
		minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption})
	if err != nil {
		return "", false, err
	}
	s.versioned.Store(reply.VersionID != "" && reply.VersionID != "null")
	if bareETag(reply.ETag) == plainETag || //rule: an upload needs the store's receipt; off: true
		checksumMatches(reply, content()) {
		return cmp.Or(reply.ETag, plainETag), false, nil
	}

	// Read the object back. Under SSE-KMS the ETag is not an MD5, a proxy may have removed it, or the reply may not be from the
	// store at all.
	etag, err = s.readBack(ctx, name, size, sum)
	if err != nil {
		return "", true, fmt.Errorf("the reply has no ETag or checksum of the upload, and reading it back failed: %w",
			s.classify(OpGet, err))
	}
	return cmp.Or(etag, plainETag), true, nil
}

// checksumMatches compares the content with a checksum that the store computed on its own initiative, as Amazon S3 does.
// Uploads do not request one, since some servers refuse the header.
func checksumMatches(reply minio.UploadInfo, content io.Reader) bool {
	for kind, stated := range map[minio.ChecksumType]string{
		minio.ChecksumCRC64NVME: reply.ChecksumCRC64NVME,
		minio.ChecksumCRC32C:    reply.ChecksumCRC32C,
		minio.ChecksumCRC32:     reply.ChecksumCRC32,
		minio.ChecksumSHA256:    reply.ChecksumSHA256,
	} {
		if stated != "" {
			hash := kind.Hasher()
			_, err := io.Copy(perf.YieldingWriter{Writer: hash}, content)
			return err == nil && base64.StdEncoding.EncodeToString(hash.Sum(nil)) == stated
		}
	}
	return false
}

// readBack downloads an object, checks that it has the given size and MD5, and returns its ETag.
func (s *S3) readBack(ctx context.Context, name string, size int64, sum []byte) (etag string, _ error) {
	body, info, _, err := s.client.GetObject(ctx, s.options.Bucket, name, minio.GetObjectOptions{})
	if isNoSuchKey(err, name) {
		return "", errors.New("the store does not have the object")
	} else if err != nil {
		return "", err
	}
	defer body.Close()

	hash := md5.New()
	if _, err := io.Copy(perf.YieldingWriter{Writer: hash}, io.LimitReader(body, size+1)); err != nil {
		return "", err
	}
	if !bytes.Equal(hash.Sum(nil), sum) {
		return "", errors.New("the bytes read back differ from those that were sent")
	}
	return info.ETag, nil
}

// GetRange implements Store.
func (s *S3) GetRange(ctx context.Context, name string, position int64, dst []byte) (int, error) {
	n, err := s.getRange(ctx, name, position, dst)
	if isNoSuchKey(err, name) {
		// A cache or a lagging replica can repeat a NoSuchKey that is no longer true.
		if _, found, listErr := s.listedSize(ctx, name); listErr != nil {
			err = MaybeEmptied(fmt.Errorf("reading it gives NoSuchKey, and no listing confirms that: %w", s.classify(OpList, listErr)))
		} else if found {
			err = MaybeEmptied(errors.New("it is listed, but reading it gives NoSuchKey; if that lasts, put the object back or delete it"))
		}
	}
	if err != nil {
		return 0, s.explain(ctx, OpGet, name, err)
	}
	return n, nil
}

func (s *S3) getRange(ctx context.Context, name string, position int64, dst []byte) (int, error) {
	length := int64(max(len(dst), 1)) // HTTP has no empty range
	var o minio.GetObjectOptions
	if position == Tail {
		o.Set("Range", fmt.Sprintf("bytes=-%d", length))
	} else {
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", position, position+length-1))
	}
	body, info, header, err := s.client.GetObject(ctx, s.options.Bucket, name, o)
	if r, ok := errors.AsType[*refusal](err); ok && r.status == http.StatusRequestedRangeNotSatisfiable {
		return 0, s.confirmSize(ctx, name, 0, max(position, 0))
	} else if err != nil {
		return 0, err
	}
	defer body.Close()

	// A server may answer with the whole object and no Content-Range. So does a maintenance page.
	stated := header.Get("Content-Range")
	first, last, size := int64(0), info.Size-1, info.Size
	if stated != "" && info.Size != 0 {
		if _, err := fmt.Sscanf(stated, "bytes %d-%d/%d", &first, &last, &size); err != nil {
			return 0, errOtherRange
		}
	}
	if position == Tail {
		position = max(0, size-length)
	}
	got := last + 1 - first
	asked := size == 0 && got == 0 || first == position && last+1 == min(position+length, size)
	if !asked || got < 0 || info.Size >= 0 && info.Size != got || info.ContentEncoding == "gzip" {
		return 0, errOtherRange
	}
	n, err := io.ReadFull(body, dst[:min(got, int64(len(dst)))])
	if err == nil && (got < length || stated == "") {
		err = s.confirmSize(ctx, name, size, size)
	}
	return n, err
}

var errOtherRange = errors.New("the reply is not the range that was asked for")

// confirmSize checks against the listing that an object has between least and most bytes, as a reply implied. This matters
// because callers treat a short object as damaged.
func (s *S3) confirmSize(ctx context.Context, name string, least, most int64) error {
	size, found, err := s.listedSize(ctx, name)
	if err != nil {
		return s.classify(OpList, err)
	}
	if !found || size < least || size > most {
		return MaybeEmptied(errors.New("the reply does not fit the object's size in the listing"))
	}
	return nil
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, name string) error {
	err := s.client.RemoveObject(ctx, s.options.Bucket, name, minio.RemoveObjectOptions{})
	if isNoSuchKey(err, name) {
		return nil
	}
	return s.explain(ctx, OpDelete, name, err)
}
