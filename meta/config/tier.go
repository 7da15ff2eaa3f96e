package config

import (
	"errors"
	"math"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"
)

// Names of the settings that say where the object store is.
const (
	TierURL         = "millrace.tier.url"
	TierEndpoint    = "millrace.tier.endpoint"
	TierRegion      = "millrace.tier.region"
	TierCredentials = "millrace.tier.credentials"
	TierCA          = "millrace.tier.ca"
	tierAddressing  = "millrace.tier.addressing"
	tierEncryption  = "millrace.tier.encryption"
	tierKMSKeyID    = "millrace.tier.kms.key.id"
	tierEnable      = "remote.log.storage.system.enable"
)

// InstanceCredentials is the value of TierCredentials that allows fetching credentials from a metadata service.
const InstanceCredentials = "instance"

// Tier holds the static settings of tiered storage.
type Tier struct {
	Enabled bool   // An object store is configured.
	URL     string // If empty, the store is in the data directory.
	Dir     string // Set for a file URL.
	Bucket  string // Set for an s3 URL.
	Prefix  string // Key prefix in the bucket, without a slash at either end.

	Endpoint, Region, Credentials, CA string

	Addressing string // auto, path or virtual
	Encryption string // none, sse-s3 or sse-kms
	KMSKeyID   string

	CacheBytes int64 // millrace.tier.cache.bytes
}

// Tiering holds the dynamic settings of tiered storage.
type Tiering struct {
	UploadInterval     time.Duration // millrace.tier.upload.interval.ms
	DeleteDelay        time.Duration // millrace.tier.delete.delay.ms
	Compress           bool          // millrace.tier.compression
	CopyBytesPerSecond int64         // remote.log.manager.copy.max.bytes.per.second; 0 means unlimited
	Readers            int           // remote.log.reader.threads
	ListOffsetsTimeout time.Duration // remote.list.offsets.request.timeout.ms
}

// brokerTier lists the broker settings of tiered storage. numbered takes the default and then the minimum.
func brokerTier() []*Definition {
	codec, codecValid := oneOf("zstd", "none")
	addressing, addressingValid := oneOf("auto", "path", "virtual")
	encryption, encryptionValid := oneOf("none", "sse-s3", "sse-kms")
	return []*Definition{
		{Name: TierURL, Type: String, Null: true, Importance: High, Valid: "s3://BUCKET/PREFIX, file:///PATH",
			Doc: "The object store for tiered topics and the backup of the cluster state; see docs/tiering.md. " +
				"All nodes of a cluster need the same one."},
		{Name: tierEnable, Type: Bool, Default: "false",
			Doc: "Gives a standalone broker without " + TierURL + " a store in the tier/ folder of its data directory, " +
				"which saves space but is not a backup. It is not needed if a URL is set."},
		{Name: TierEndpoint, Type: String, Null: true, Valid: "https://HOST:PORT, http://HOST:PORT",
			Doc: "The address of the S3 server. If it is not set, AWS_ENDPOINT_URL is used, or else Amazon S3."},
		{Name: TierRegion, Type: String, Null: true, Doc: "The bucket's region. If it is not set, AWS_REGION is used, or else us-east-1."},
		{Name: TierCredentials, Type: String, Null: true, Valid: "FILE, " + InstanceCredentials,
			Doc: "A file with aws_access_key_id and aws_secret_access_key, which may change while the broker runs. " +
				"If it is not set, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are used. " +
				"The broker asks a metadata service for the role of its machine, container or pod only if the value is 'instance'."},
		{Name: TierCA, Type: String, Null: true,
			Doc: "A PEM file with the CA certificates that verify the S3 server, in place of the system's."},
		{Name: tierAddressing, Type: String, Default: "auto", Check: addressing, Valid: addressingValid,
			Doc: "How requests name the bucket: 'path' is HOST/BUCKET, and 'virtual' is BUCKET.HOST. " +
				"'auto' uses virtual hosts for Amazon, Google and Alibaba, and paths for other servers."},
		{Name: tierEncryption, Type: String, Default: "none", Check: encryption, Valid: encryptionValid,
			Doc: "The server-side encryption requested for each upload, which a bucket's policy may require. " +
				"With 'none' the bucket's default applies."},
		{Name: tierKMSKeyID, Type: String, Null: true,
			Doc: "The id, alias or ARN of the KMS key for " + tierEncryption + "=sse-kms. If it is not set, the store chooses."},
		{Name: "millrace.tier.compression", Type: String, Default: "zstd", Dynamic: true, Check: codec, Valid: codecValid,
			Doc: "The codec for records uploaded to the object store. Data that does not shrink is stored uncompressed."},
		dynamic(numbered("millrace.tier.upload.interval.ms", Long, "900000", 1,
			"The longest time that a record of a tiered topic waits to be uploaded, which limits how much a restore can "+
				"lose. The cluster state is also uploaded at this interval, but at least once a minute.")),
		dynamic(numbered("millrace.tier.delete.delay.ms", Long, "600000", 0,
			"How long an object that is no longer needed stays in the store.")),
		numbered("millrace.tier.cache.bytes", Long, "134217728", 1<<20,
			"The size, in bytes, of the cache for records and indexes read from the object store, and for the receipts of uploads."),
		dynamic(numbered("remote.log.manager.copy.max.bytes.per.second", Long, forever, 1,
			"The rate limit, in bytes per second, for this broker's uploads to the object store.")),
		dynamic(numbered("remote.log.reader.threads", Int, "10", 1,
			"The maximum number of concurrent reads from the object store by this broker.")),
		dynamic(numbered("remote.list.offsets.request.timeout.ms", Long, "30000", 1,
			"How long an offset lookup by timestamp waits for the object store.")),
	}
}

// Tiering returns the effective dynamic settings of tiered storage.
func (r *Resolver) Tiering() Tiering {
	t := Tiering{
		UploadInterval:     milliseconds(r.broker("millrace.tier.upload.interval.ms").Number),
		DeleteDelay:        milliseconds(r.broker("millrace.tier.delete.delay.ms").Number),
		Compress:           r.broker("millrace.tier.compression").Text != "none",
		Readers:            int(r.broker("remote.log.reader.threads").Number),
		ListOffsetsTimeout: milliseconds(r.broker("remote.list.offsets.request.timeout.ms").Number),
	}
	if rate := r.broker("remote.log.manager.copy.max.bytes.per.second").Number; rate < math.MaxInt64 {
		t.CopyBytesPerSecond = rate
	}
	return t
}

const keyAdvice = "must not hold a key: put that into a file, and name the file in " + TierCredentials

// tier parses the tiered storage settings. Its errors omit the value, since people put access keys into URLs.
func (p *brokerParser) tier() Tier {
	t := Tier{
		URL:         p.value(TierURL).Text,
		Endpoint:    p.value(TierEndpoint).Text,
		Region:      p.value(TierRegion).Text,
		Credentials: p.value(TierCredentials).Text,
		CA:          p.value(TierCA).Text,
		CacheBytes:  p.value("millrace.tier.cache.bytes").Number,
		Addressing:  p.value(tierAddressing).Text,
		Encryption:  p.value(tierEncryption).Text,
		KMSKeyID:    p.value(tierKMSKeyID).Text,
	}

	enable := p.value(tierEnable).Bool
	switch {
	case t.URL != "" && p.isSet(tierEnable) && !enable:
		p.fault(tierEnable, "is false, but "+TierURL+" names a store: leave one of them out")
	case t.URL != "":
		t.Enabled = true
		if !p.isSet(tierEnable) { // Its default would be untrue, and refused if a tool set it.
			p.settings[tierEnable] = Setting{Value: "true", Origin: derivedFrom + TierURL}
		}
		if err := t.parseURL(); err != nil {
			p.fault(TierURL, err.Error())
		}
	case enable && p.clustered:
		p.notice(tierEnable, "ignored: the nodes of a cluster need a store that all of them reach; set "+TierURL)
	default:
		t.Enabled = enable
	}

	if strings.ContainsAny(t.Endpoint, "@?") {
		p.fault(TierEndpoint, keyAdvice)
	}
	if strings.ContainsAny(t.Credentials, ":=") && !strings.HasPrefix(t.Credentials, "/") {
		p.fault(TierCredentials, keyAdvice)
	}
	if t.KMSKeyID != "" && t.Encryption != "sse-kms" {
		p.fault(tierKMSKeyID, "needs "+tierEncryption+"=sse-kms")
	}

	for _, name := range []string{TierEndpoint, TierRegion, TierCredentials, TierCA, tierAddressing, tierEncryption, tierKMSKeyID} {
		if p.isSet(name) && p.value(name).Text != "" && t.Bucket == "" {
			p.notice(name, "ignored: "+TierURL+" names no S3 bucket")
		}
	}
	return t
}

// parseURL sets Dir, or Bucket and Prefix, from t.URL. Its errors are worded to follow the setting's name.
func (t *Tier) parseURL() error {
	u, err := url.Parse(t.URL)
	lower := strings.ToLower(t.URL)
	switch {
	case regexp.MustCompile(`^(az|azblob|azure|abfss?|wasbs?):|^https?:.*\.core\.windows\.net`).MatchString(lower):
		return errors.New("names Azure Storage, which has no S3 interface: put an S3 gateway in front of it, or mount a " +
			"share for file:///PATH")
	case strings.HasPrefix(lower, "http"):
		return errors.New("must be s3://BUCKET/PREFIX; the server's address belongs in " + TierEndpoint)
	case strings.HasPrefix(lower, "s3:") && strings.Contains(t.URL, "@"):
		return errors.New(keyAdvice)
	case err != nil || u.Opaque != "" || strings.ContainsAny(t.URL, "?#") || (u.Scheme != "s3" && u.Scheme != "file"):
		return errors.New("must be s3://BUCKET/PREFIX or file:///PATH")
	case u.Scheme == "file" && (u.Host != "" || !path.IsAbs(u.Path)):
		return errors.New("needs an absolute path, so three slashes: file:///PATH")
	case u.Scheme == "file":
		t.Dir = path.Clean(u.Path)
		return nil
	case !regexp.MustCompile(`^[A-Za-z0-9][\w.-]{1,61}[A-Za-z0-9]$`).MatchString(u.Host):
		return errors.New("must be s3://BUCKET/PREFIX, where a bucket has 3 to 63 letters, digits, dots or hyphens; " +
			"a server's address belongs in " + TierEndpoint)
	}

	t.Bucket = u.Host
	t.Prefix = strings.Trim(u.Path, "/")
	if t.Prefix != "" && path.Clean("/"+t.Prefix) != "/"+t.Prefix {
		return errors.New("has a prefix with an empty part, or a part of dots")
	}
	return nil
}
