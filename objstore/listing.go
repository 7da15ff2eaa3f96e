package objstore

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"
)

const (
	pageBytesMax = 16 << 20
	// pagesMax stops a listing that never ends. A page has up to 1,000 objects.
	pagesMax = 100_000
	// emptyPagesMax limits consecutive pages without an object. A versioned bucket sends such pages if much was deleted.
	emptyPagesMax = 1000
)

// List implements Store.
func (s *S3) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if err := s.list(ctx, prefix, after, func(o Object) bool { return yield(o, nil) }); err != nil {
			yield(Object{}, s.explain(ctx, OpList, prefix, err))
		}
	}
}

// list asks for each page after a name anew, and not by the continuation token. MinIO's token can skip a key if that name does not
// exist (minio#21463).
func (s *S3) list(ctx context.Context, prefix, after string, visit func(Object) bool) (err error) {
	l := &listing{prefix: prefix}
	ctx = context.WithValue(ctx, listingKey{}, l)
	for again := true; again && err == nil; again = after != "" {
		l.tokens = map[string]bool{}
		after, err = s.listAfter(ctx, l, after, visit)
	}
	return err
}

// listAfter returns the name after which the listing goes on, or "" if it has ended.
func (s *S3) listAfter(ctx context.Context, l *listing, after string, visit func(Object) bool) (next string, _ error) {
	query := minio.ListObjectsOptions{Prefix: l.prefix, StartAfter: after, Recursive: true}
	last, byName := "", after != ""
	for o := range s.client.ListObjectsIter(ctx, s.options.Bucket, query) {
		switch l.unread--; {
		case o.Err != nil:
			return "", o.Err
		case strings.HasSuffix(o.Key, "/"): // consoles mark folders with empty objects
		case !strings.HasPrefix(o.Key, l.prefix):
			return "", errors.New("the listing has names outside the prefix that was asked for")
		case o.Key <= last:
			return "", errors.New("the listing repeats names, or is not sorted by name")
		case o.Key <= after: // Some servers ignore start-after.
			last, byName = o.Key, false
		case !visit(Object{Name: o.Key, Size: o.Size, Modified: o.LastModified, ETag: o.ETag}):
			return "", nil
		default:
			last = o.Key
		}
		if byName && l.truncated && l.unread == 0 && o.Key > after {
			return max(o.Key, last), nil
		}
	}
	return "", ctx.Err() // the library ends a canceled listing as if it were complete
}

// listedSize looks an object up in the listing.
func (s *S3) listedSize(ctx context.Context, name string) (size int64, found bool, err error) {
	dir, _ := path.Split(name)
	err = s.list(ctx, dir, name[:len(name)-1], func(o Object) bool {
		size, found = o.Size, o.Name == name
		return o.Name < name
	})
	return size, found, err
}

// listing validates the pages of one listing before the client library sees them, because the library treats any XML or HTML as
// an empty last page and follows any token. The transport finds it in the request's context.
type listing struct {
	prefix string
	tokens map[string]bool // the continuation tokens seen so far
	empty  int             // pages since the last object
	pages  int

	// Of the current page.
	unread    int
	truncated bool
}

type listingKey struct{}

// page holds the checked fields of a listing response. Pointers distinguish a missing element from a zero value.
type page struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	Prefix                string
	IsTruncated           *bool
	NextContinuationToken string
	CommonPrefixes        []struct{}
	Contents              []struct {
		Key  string
		Size *uint64
	}
}

// check validates one page. It consumes the reply's body and replaces it with a copy.
func (l *listing) check(reply *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(reply.Body, pageBytesMax))
	if err = errors.Join(err, reply.Body.Close()); err != nil {
		return err
	}
	reply.Body = io.NopCloser(bytes.NewReader(text))
	var p page
	if xml.Unmarshal(text, &p) != nil || p.IsTruncated == nil {
		return parseRefusal(reply, text)
	}
	if !l.answeredBy(p) {
		return errors.New("the reply is a different listing from the one requested")
	}
	l.empty++
	l.pages++
	l.unread, l.truncated = len(p.Contents), *p.IsTruncated
	for _, o := range p.Contents {
		if o.Key == "" || o.Size == nil {
			return errors.New("the listing has an object without a name or size")
		}
		if !strings.HasSuffix(o.Key, "/") {
			l.empty = 0
		}
	}
	switch token := p.NextContinuationToken; {
	case !*p.IsTruncated:
	case token == "" || l.tokens[token]:
		return errors.New("the listing is incomplete, and has no new continuation token: the server must support ListObjectsV2")
	case l.empty > emptyPagesMax || l.pages > pagesMax:
		return fmt.Errorf("the listing has not ended after %d pages", l.pages)
	default:
		l.tokens[token] = true
	}
	return nil
}

// answeredBy reports whether p belongs to this listing, which detects a cache that ignores the query. Servers differ in whether
// and how they echo the prefix.
func (l *listing) answeredBy(p page) bool {
	decoded, _ := url.QueryUnescape(p.Prefix)
	same := func(prefix string) bool { return strings.Trim(prefix, "/") == strings.Trim(l.prefix, "/") }
	return len(p.CommonPrefixes) == 0 && (p.Prefix == "" || same(p.Prefix) || same(decoded))
}
