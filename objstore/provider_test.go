package objstore

import (
	"errors"
	"testing"
)

// The providers are only inspected: the one for Instance is never asked for a key.
func TestOnlyInstanceLeadsToAMetadataService(t *testing.T) {
	for _, o := range []S3Options{{}, {Key: Key{ID: "without a secret"}}, {KeyFile: t.TempDir() + "/missing"}} {
		given, ok := o.provider().(givenKey)
		if !ok {
			t.Fatalf("%+v has a provider of type %T", o, o.provider())
		}
		if _, err := given.Retrieve(); !errors.Is(err, ErrDenied) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, ok := (S3Options{Instance: true}).provider().(*instanceKey); !ok {
		t.Error("Instance has no effect")
	}
}
