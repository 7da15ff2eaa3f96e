package objstore

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"millrace/perf"
	"millrace/perf/textfile"
)

const (
	// answerTimeout bounds the wait for a reply's header.
	answerTimeout = 30 * time.Second
	// bytesPerSecondMin is the rate below which a transfer is given up.
	bytesPerSecondMin = 128 << 10
	// listTimeout bounds a whole listing, whose pages the client library fetches by itself.
	listTimeout     = 15 * time.Minute
	connectTimeout  = 10 * time.Second
	keyFileBytesMax = 1 << 20
)

// S3Options say where a bucket is and how to get in.
type S3Options struct {
	Endpoint string // http://HOST[:PORT] or https://HOST[:PORT]
	Region   string
	Bucket   string
	CAFile   string                                // PEM; empty: the system's authorities
	Proxy    func(*http.Request) (*url.URL, error) // nil: none

	// The first of these three that is set provides the key.
	Instance bool   // ask the metadata service of the machine, container or pod
	KeyFile  string // in the format of ~/.aws/credentials; read for each request, so that keys can be rotated
	Key      Key
}

// Key is an access key.
type Key struct{ ID, Secret, SessionToken string }

// S3 is a Store in a bucket.
type S3 struct {
	client    minio.Core
	transport *http.Transport
	options   S3Options
}

// NewS3 sends no request: what is wrong with the bucket or the key shows in the errors of its methods.
func NewS3(o S3Options) (*S3, error) {
	endpoint, err := url.Parse(o.Endpoint)
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" || endpoint.User != nil ||
		strings.Trim(endpoint.Path, "/") != "" || endpoint.RawQuery != "" {
		return nil, errors.New("the endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without a key, bucket or path")
	}
	transport := &http.Transport{
		Proxy: o.Proxy, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
		ResponseHeaderTimeout: answerTimeout, IdleConnTimeout: 15 * time.Second, MaxIdleConnsPerHost: 64,
		DisableCompression: true, WriteBufferSize: 64 << 10, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
	}
	if o.CAFile != "" {
		text, err := os.ReadFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read the store's certificate authority: %w", err)
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s holds no certificate in PEM format", o.CAFile)
		}
	}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{Creds: credentials.New(o.provider()), Secure: endpoint.Scheme == "https",
		Transport: transport, Region: o.Region, MaxRetries: 1})
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", o.Endpoint, err)
	}
	client.SetS3EnableDualstack(false) // VPC endpoints do not serve the dual-stack names
	return &S3{client: *client, transport: transport, options: o}, nil
}

// Close ends the idle connections.
func (s *S3) Close() { s.transport.CloseIdleConnections() }

// Put implements Store. The store checks Content-MD5, so the payload need not be signed.
func (s *S3) Put(ctx context.Context, name string, body io.ReaderAt, size int64) error {
	sum := md5.New()
	if _, err := io.CopyN(perf.YieldingWriter{Writer: sum}, io.NewSectionReader(body, 0, size), size); err != nil {
		return s.explain(ctx, OpPut, name, err)
	}
	bounded, cancel := transferContext(ctx, size)
	defer cancel()
	_, err := s.client.PutObject(bounded, s.options.Bucket, name, io.NewSectionReader(body, 0, size), size,
		base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", minio.PutObjectOptions{DisableContentSha256: true})
	return s.explain(ctx, OpPut, name, err)
}

func transferContext(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, answerTimeout+time.Duration(size/bytesPerSecondMin)*time.Second)
}

// GetRange implements Store.
func (s *S3) GetRange(ctx context.Context, name string, position int64, dst []byte) (int, error) {
	length := int64(max(len(dst), 1)) // HTTP has no empty range
	var o minio.GetObjectOptions
	if position == Tail {
		o.Set("Range", fmt.Sprintf("bytes=-%d", length))
	} else {
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", position, position+length-1))
	}
	bounded, cancel := transferContext(ctx, length)
	defer cancel()
	body, info, header, err := s.client.GetObject(bounded, s.options.Bucket, name, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return 0, nil
	}
	if err != nil {
		return 0, s.explain(ctx, OpGet, name, err)
	}
	defer body.Close()
	if info.Size < 0 || info.Size > length || position > 0 && info.Size > 0 && header.Get("Content-Range") == "" {
		return 0, s.explain(ctx, OpGet, name, errors.New("the reply is not the range that was asked for"))
	}
	n, err := io.ReadFull(body, dst[:min(info.Size, int64(len(dst)))])
	return n, s.explain(ctx, OpGet, name, err)
}

// List implements Store.
func (s *S3) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		bounded, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		for o := range s.client.ListObjectsIter(bounded, s.options.Bucket, minio.ListObjectsOptions{Prefix: prefix, StartAfter: after, Recursive: true}) {
			if o.Err != nil {
				yield(Object{}, s.explain(ctx, OpList, prefix, o.Err))
				return
			}
			// Consoles mark folders with empty objects.
			if !strings.HasSuffix(o.Key, "/") && !yield(Object{Name: o.Key, Size: o.Size, Modified: o.LastModified}, nil) {
				return
			}
		}
		if err := bounded.Err(); err != nil { // the library ends such a listing as if it were complete
			yield(Object{}, s.explain(ctx, OpList, prefix, err))
		}
	}
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, name string) error {
	bounded, cancel := transferContext(ctx, 0)
	defer cancel()
	err := s.explain(ctx, OpDelete, name, s.client.RemoveObject(bounded, s.options.Bucket, name, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrMissing) {
		return nil
	}
	return err
}

// explain classifies an error and says what to correct.
func (s *S3) explain(ctx context.Context, op Op, name string, err error) error {
	if err == nil {
		return nil
	}
	var (
		reply       minio.ErrorResponse
		certificate *tls.CertificateVerificationError
		request     *url.Error
	)
	if errors.As(err, &request) {
		err = request.Err // without the URL, which is named below
	}
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.Is(err, ErrDenied):
	case errors.As(err, &reply):
		err = s.refusal(op, reply)
	case errors.As(err, &certificate):
		err = fmt.Errorf("%w: the certificate of %s is not accepted (%v); millrace.tier.ca names a private authority", ErrDenied, s.options.Endpoint, certificate.Err)
	default:
		err = fmt.Errorf("%w: %s: %v", ErrUnavailable, s.options.Endpoint, err)
	}
	return fmt.Errorf("%s s3://%s/%s: %w", op, s.options.Bucket, name, err)
}

// refusal leaves out the server's own message, which may quote the request with its session token.
func (s *S3) refusal(op Op, reply minio.ErrorResponse) error {
	class, why := ErrDenied, ""
	switch code, status := reply.Code, reply.StatusCode; {
	case code == "NoSuchKey" && (op == OpGet || op == OpDelete):
		return ErrMissing
	case code == "NoSuchBucket":
		class, why = ErrUnavailable, "the bucket does not exist; create it, or correct the URL"
	case code == "InvalidAccessKeyId":
		why = "the access key id is unknown"
	case code == "SignatureDoesNotMatch":
		why = "the secret key is wrong"
	case code == "ExpiredToken" || code == "InvalidToken":
		why = "the session token has expired or is wrong"
	case code == "RequestTimeTooSkewed":
		why = "the clocks of this machine and the store differ too much"
	case code == "AuthorizationHeaderMalformed" || code == "InvalidRegion" || status == http.StatusMovedPermanently:
		why = "the bucket is not in region " + s.options.Region + "; set millrace.tier.region"
		if reply.Region != "" {
			why += fmt.Sprintf(" to %.40q", reply.Region)
		}
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		why = "the key is wrong, or lacks the permission"
	case code == "SlowDown" || status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests:
		class, why = ErrThrottled, "too many requests"
	case status >= 500 || code == "RequestTimeout" || code == "BadDigest":
		class, why = ErrUnavailable, "the request failed"
	default:
		class, why = ErrUnavailable, "unexpected reply; check that this is an S3 endpoint, and http against https"
	}
	return fmt.Errorf("%w: %s (%s answered %d %.60q)", class, why, s.options.Endpoint, reply.StatusCode, reply.Code)
}

// provider never falls back from one source to another, so only Instance leads to a metadata service.
func (o S3Options) provider() credentials.Provider {
	if o.Instance {
		return &instanceKey{credentials.IAM{Region: o.Region, Client: &http.Client{Timeout: connectTimeout, Transport: &http.Transport{Proxy: o.Proxy}}}}
	}
	return givenKey{o.KeyFile, o.Key}
}

// instanceKey is the role of the machine, container or pod.
type instanceKey struct{ credentials.IAM }

func (k *instanceKey) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := k.IAM.RetrieveWithCredContext(c)
	if err != nil {
		err = fmt.Errorf("%w: the metadata service gave no credentials: %v", ErrDenied, err)
	}
	return v, err
}

// givenKey is the operator's key. The library's reader of files is not used: it runs programs, calls sign-on services, and
// quotes malformed lines.
type givenKey struct {
	file string
	key  Key
}

func (k givenKey) IsExpired() bool { return k.file != "" }

func (k givenKey) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

func (k givenKey) Retrieve() (credentials.Value, error) {
	key, lack := k.key, "there are no credentials: set millrace.tier.credentials, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	if k.file != "" {
		text, err := textfile.Read(k.file, keyFileBytesMax)
		if unopened, ok := errors.AsType[*fs.PathError](err); ok {
			err = unopened.Err // the name may be a key that was put in its place
		}
		if err != nil {
			return credentials.Value{}, fmt.Errorf("%w: read the file that millrace.tier.credentials names: %v", ErrDenied, err)
		}
		key, lack = parseKey(string(text)), k.file+" needs the lines aws_access_key_id=ID and aws_secret_access_key=SECRET, at its top or under [default]"
	}
	if key.ID == "" || key.Secret == "" {
		return credentials.Value{}, fmt.Errorf("%w: %s", ErrDenied, lack)
	}
	return credentials.Value{AccessKeyID: key.ID, SecretAccessKey: key.Secret, SessionToken: key.SessionToken, SignerType: credentials.SignatureV4}, nil
}

var (
	comment    = regexp.MustCompile(`(^|\s)[#;].*`)
	assignment = regexp.MustCompile(`(\w+)[ \t]*=[ \t]*["']?([^\s"']+)`)
)

// parseKey takes both AWS's file and a shell's assignments.
func parseKey(text string) Key {
	values, wanted := map[string]string{}, true
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(comment.ReplaceAllString(line, "")); strings.HasPrefix(line, "[") {
			wanted = line == "[default]"
		} else if wanted {
			for _, match := range assignment.FindAllStringSubmatch(line, -1) {
				values[strings.ToLower(match[1])] = match[2]
			}
		}
	}
	return Key{values["aws_access_key_id"], values["aws_secret_access_key"], values["aws_session_token"]}
}
