package objstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// refusal is an unsuccessful HTTP reply.
type refusal struct {
	status int
	header http.Header

	// These fields are empty unless the body is an S3 error document.
	XMLName               xml.Name `xml:"Error"`
	Code                  string
	Message               string // never shown, since it may quote the request with its session token
	Key, Region, Endpoint string
}

func parseRefusal(reply *http.Response, body []byte) *refusal {
	var r refusal
	if xml.Unmarshal(body, &r) != nil {
		r = refusal{}
	}
	r.status, r.header = reply.StatusCode, reply.Header
	return &r
}

func (r *refusal) Error() string { return fmt.Sprint("status ", r.status) }

// isNoSuchKey reports whether err is the store's own statement that this object does not exist. Any web server can answer 404,
// and a gateway that serves its pages from a bucket can answer NoSuchKey about one of those pages.
func isNoSuchKey(err error, name string) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == http.StatusNotFound && r.Code == "NoSuchKey" && (r.Key == "" || path.Base(r.Key) == path.Base(name))
}

// explain classifies the error of a request, and adds the request and advice on what to correct.
func (s *S3) explain(ctx context.Context, op Op, name string, err error) error {
	switch r, _ := errors.AsType[*refusal](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	case op != OpGet || !isNoSuchKey(err, name):
		err = s.classify(op, err)
	case r.header.Get("X-Amz-Delete-Marker") == "true":
		err = fmt.Errorf("%w: the bucket is versioned, and removing the object's delete marker may bring it back", ErrMissing)
	default:
		err = ErrMissing
	}
	return fmt.Errorf("%s s3://%s/%s: %w", op, s.options.Bucket, name, err)
}

// classify wraps err in ErrDenied, ErrThrottled or ErrUnavailable, unless it already is one of them.
func (s *S3) classify(op Op, err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err // Drop the URL, since explain names the object.
	}
	if errors.Is(err, ErrDenied) || errors.Is(err, ErrThrottled) || errors.Is(err, ErrUnavailable) {
		return err
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		why, class := r.cause(op, s.options)
		answer := fmt.Sprint(r.status)
		if r.Code != "" {
			answer += fmt.Sprintf(" %.60q", r.Code)
		}
		err = fmt.Errorf("%w: %s (%s answered %s)", class, why, s.options.Endpoint, answer)
		if r.fitsEmptiedStore(class) { //rule: an emptied store is no outage; off: false
			return MaybeEmptied(err)
		}
		return err
	}
	if certificate, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		err = fmt.Errorf("%w: the certificate of %s is not accepted (%v); for a private authority, set millrace.tier.ca",
			ErrDenied, s.options.Endpoint, certificate.Err)
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](certificate.Err); ok && invalid.Reason == x509.Expired {
			return err
		}
		return MaybeEmptied(err) // A store that was installed anew has another certificate.
	}
	unavailable := fmt.Errorf("%w: %s: %v", ErrUnavailable, s.options.Endpoint, err)
	if errors.Is(err, ErrMaybeEmptied) {
		return MaybeEmptied(unavailable)
	}
	return unavailable
}

// fitsEmptiedStore reports whether a store that has lost its buckets, keys or disks could answer so. Servers word that in many ways, and
// a proxy may replace the body, so every refusal counts unless it is known to concern only the request, or to say that the server is away.
func (r *refusal) fitsEmptiedStore(class error) bool {
	switch r.Code {
	case "NoSuchBucket", "SlowDownRead": // The latter is MinIO's answer if too few of its drives have the object.
		return true
	case "RequestTimeTooSkewed", "RequestTimeout", "ExpiredToken", "TokenRefreshRequired", "InvalidObjectState":
		return false
	}
	switch r.status {
	case http.StatusNotModified, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusBadGateway, http.StatusGatewayTimeout:
		return false
	}
	originAway := r.status >= 520 && r.status <= 524 // Cloudflare's own forms of 502 and 504.
	return class != ErrThrottled && !r.exceedsQuota() && !originAway
}

// Several stores answer AccessDenied in these cases, so only the message identifies them.
var (
	quotaMessage = regexp.MustCompile(`(?i)\b(quota|cap) (is |has been )?(exceeded|reached)`)
	kmsMessage   = regexp.MustCompile(`\bkms:[A-Z]|\bKMS\b`)
	lockMessage  = regexp.MustCompile(`(?i)object lock|\bWORM\b`)
)

func (r *refusal) exceedsQuota() bool {
	return strings.Contains(r.Code, "QuotaExceeded") || r.status == http.StatusInsufficientStorage || quotaMessage.MatchString(r.Message)
}

// cause returns what a refusal means, and its class.
func (r *refusal) cause(op Op, o S3Options) (why string, class error) {
	region := cmp.Or(strings.TrimSpace(r.Region), r.header.Get("X-Amz-Bucket-Region"))
	redirect := r.status/100 == 3 && r.status != http.StatusNotModified
	switch code := r.Code; {
	case r.header.Get("X-Ms-Request-Id") != "" && r.header.Get("X-Amz-Request-Id") == "":
		return "this is Azure Storage, which has no S3 interface; put an S3 gateway in front of it, or mount a share for " +
			"a file:// URL", ErrDenied
	case code == "NoSuchBucket":
		return "the bucket does not exist; create it, or correct the URL or millrace.tier.addressing", ErrUnavailable
	case code == "InvalidAccessKeyId":
		return "the access key id is unknown", ErrDenied
	case code == "SignatureDoesNotMatch":
		return "the secret key is wrong", ErrDenied
	case code == "ExpiredToken" || code == "InvalidToken":
		return "the session token has expired or is wrong", ErrDenied
	case code == "RequestTimeTooSkewed":
		return "the clocks of this machine and the store differ too much", ErrDenied
	case code == "AuthorizationHeaderMalformed" || code == "InvalidRegion" || redirect && region != "" && region != o.Region:
		why = "the bucket is not in region " + o.Region + "; set millrace.tier.region"
		if region != "" {
			why += fmt.Sprintf(" to %.40q", region)
		}
		return why, ErrDenied
	case code == "TemporaryRedirect":
		return "the request is redirected" + r.target() + " for now, as happens for some hours after a bucket is created", ErrUnavailable
	case redirect:
		return "the request is redirected" + r.target() + ", and redirects are not followed; " +
			"check millrace.tier.endpoint, its scheme (http or https), and millrace.tier.addressing", ErrDenied
	case code == "SecondLevelDomainForbidden" || code == "PathStyleDomainForbidden":
		return "the store wants the bucket in the host name; set millrace.tier.addressing=virtual", ErrDenied
	case code == "InvalidObjectState":
		return "the object is archived; restore it to a storage class that can be read at once, and remove the rule " +
			"that archives it", ErrDenied
	case code == "SlowDown" || strings.Contains(code, "Throttling") || r.status == http.StatusTooManyRequests:
		return "too many requests", ErrThrottled
	case r.exceedsQuota():
		return "the store is full, or a quota is used up; raise the quota, or lower the topics' retention", ErrDenied
	case strings.HasPrefix(strings.ToUpper(code), "KMS") || kmsMessage.MatchString(r.Message):
		return "the store cannot use the KMS key; check millrace.tier.kms.key.id, that this KMS key is enabled, " +
			"and the permissions kms:GenerateDataKey and kms:Decrypt", ErrDenied
	case op == OpDelete && (code == "ObjectLocked" || lockMessage.MatchString(r.Message)):
		return "the object is locked, and stays until the bucket's retention period has passed", ErrDenied
	}
	return r.causeByStatus(op)
}

func (r *refusal) causeByStatus(op Op) (why string, class error) {
	denied := r.status == http.StatusForbidden || r.status == http.StatusUnauthorized || r.status == http.StatusProxyAuthRequired
	switch {
	case denied && r.Code == "":
		return "the request was refused without an S3 error, perhaps by a proxy or firewall that requires permission", ErrDenied
	case denied && op == OpPut:
		return "the key lacks the permission, or the bucket's policy demands another millrace.tier.encryption", ErrDenied
	case denied:
		return "the key lacks the permission", ErrDenied
	case r.status == http.StatusServiceUnavailable:
		return "the server is overloaded or out of service", ErrThrottled
	case r.status >= 500 || r.Code == "RequestTimeout" || r.Code == "BadDigest":
		return "the request failed", ErrUnavailable
	}
	return "unexpected reply, perhaps from a proxy; check that this is an S3 endpoint, and whether it uses http or https", ErrUnavailable
}

// target names the server that a redirect leads to. The rest of its URL may hold a signature.
func (r *refusal) target() string {
	target := r.Endpoint
	if u, err := url.Parse(r.header.Get("Location")); err == nil && u.Host != "" {
		target = u.Scheme + "://" + u.Host
	}
	if target == "" {
		return ""
	}
	return fmt.Sprintf(" to %.100q", target)
}
