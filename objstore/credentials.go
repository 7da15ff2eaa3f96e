package objstore

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"millrace/internal/textfile"
)

const keyFileBytesMax = 1 << 20

// Key is an access key.
type Key struct{ ID, Secret, SessionToken string }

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
