package peer

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"millrace/internal/textfile"
)

const (
	secretBytesMin     = 16
	secretFileBytesMax = 4096
)

// secret is a cluster secret with the certificate authority that is derived from it.
type secret struct {
	bytes     []byte
	authority func() (*authority, error)
}

func newSecret(b []byte) *secret {
	return &secret{bytes: b, authority: sync.OnceValues(func() (*authority, error) { return newAuthority(b) })}
}

func (s *secret) mac(transcript []byte) []byte {
	mac := hmac.New(sha256.New, s.bytes)
	mac.Write(transcript)
	return mac.Sum(nil)
}

// ReadSecret returns the secret in a file, or nil for an empty path. The text encoding and white space are ignored, so the
// secret survives editors and copy and paste.
func ReadSecret(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}

	secret, err := readSecret(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("cluster secret: %w; make the user that runs millrace the file's owner", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cluster secret: %w; copy the file from another node or, for a new cluster, create it with "+
			"`millrace cluster secret FILE`", err)
	}
	return secret, nil
}

func readSecret(path string) ([]byte, error) {
	text, err := textfile.Read(path, secretFileBytesMax)
	if err != nil {
		return nil, err
	}
	return ParseSecret(path, text)
}

// ParseSecret returns the secret in text. origin names the source of text in errors.
func ParseSecret(origin string, text []byte) ([]byte, error) {
	secret := bytes.Join(bytes.Fields(text), nil)
	if len(secret) < secretBytesMin {
		return nil, fmt.Errorf("%s is too short: it has %d characters and needs at least %d", origin, len(secret), secretBytesMin)
	}
	return secret, nil
}

// WriteSecret creates a file with a random secret that only its owner can read. If the path exists, the error wraps fs.ErrExist. If
// writing fails, it removes the file, which would otherwise block the next attempt.
func WriteSecret(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	var secret [32]byte
	rand.Read(secret[:])
	_, err = fmt.Fprintf(file, "%x\n", secret)
	err = errors.Join(err, file.Sync(), file.Close())
	if err != nil {
		os.Remove(path)
	}
	return err
}
