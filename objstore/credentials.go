package objstore

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"millrace/internal/textfile"
)

const keyFileBytesMax = 1 << 20

// Key is an access key.
type Key struct{ ID, Secret, SessionToken string }

// provider returns the source of credentials. It never falls back from one source to another, so a metadata service is
// contacted only if Instance is set.
func (o S3Options) provider() credentials.Provider {
	if o.Instance {
		client := &http.Client{Timeout: connectTimeout, Transport: &http.Transport{Proxy: o.Proxy}}
		return &instanceKey{IAM: credentials.IAM{Region: o.Region, Client: client}}
	}
	return givenKey{o.KeyFile, o.Key}
}

// instanceKey provides the credentials of the IAM role of the machine, container or pod.
type instanceKey struct {
	credentials.IAM
	last credentials.Value
}

// refreshRetry is the pause after a failed refresh. Requests wait during each attempt.
const refreshRetry = 30 * time.Second

// RetrieveWithCredContext goes on with the last key for as long as that is valid, if no new one can be had.
func (k *instanceKey) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := k.IAM.RetrieveWithCredContext(c)
	if err == nil {
		k.last = v
		return v, nil
	}
	if left := time.Until(k.last.Expiration); left > 0 {
		k.SetExpiration(time.Now().Add(min(left, refreshRetry)), 0)
		return k.last, nil
	}
	return v, fmt.Errorf("%w: the metadata service gave no credentials: %v", ErrDenied, err)
}

// givenKey provides the key that the operator configured. It does not use the library's file reader, which can run programs,
// call sign-on services, and quote malformed lines in errors.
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
			err = unopened.Err // Omit the path, which may be a key that was entered by mistake.
		}
		if err != nil {
			return credentials.Value{}, fmt.Errorf("%w: read the file that millrace.tier.credentials names: %v", ErrDenied, err)
		}
		key = parseKey(string(text))
		lack = k.file + " needs the lines aws_access_key_id=ID and aws_secret_access_key=SECRET, at its top or under [default]"
	}
	if key.ID == "" || key.Secret == "" {
		return credentials.Value{}, fmt.Errorf("%w: %s", ErrDenied, lack)
	}
	return credentials.Value{
		AccessKeyID:     key.ID,
		SecretAccessKey: key.Secret,
		SessionToken:    key.SessionToken,
		SignerType:      credentials.SignatureV4,
	}, nil
}

var (
	comment    = regexp.MustCompile(`(^|\s)[#;].*`)
	assignment = regexp.MustCompile(`(\w+)[ \t]*=[ \t]*["']?([^\s"']+)`)
)

// parseKey accepts both AWS's credentials file format and shell variable assignments.
func parseKey(text string) Key {
	values, wanted := map[string]string{}, true
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		if strings.HasPrefix(line, "[") {
			wanted = line == "[default]"
		} else if wanted {
			for _, match := range assignment.FindAllStringSubmatch(line, -1) {
				values[strings.ToLower(match[1])] = match[2]
			}
		}
	}
	return Key{values["aws_access_key_id"], values["aws_secret_access_key"], values["aws_session_token"]}
}
