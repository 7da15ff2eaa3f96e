package broker

import (
	"testing"

	"millrace/meta/config"
	"millrace/objstore"
)

// The options are only inspected; no client is created from them.
func TestS3OptionsOfSettingsAndEnvironment(t *testing.T) {
	environ := []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=a=b", "AWS_REGION=env", "AWS_ENDPOINT_URL=http://127.0.0.1:1"}
	if o := s3Options(config.Tier{}, environ); o.Key != (objstore.Key{ID: "id", Secret: "a=b"}) ||
		o.Region != "env" || o.Endpoint != "http://127.0.0.1:1" {
		t.Errorf("of the environment: %+v", o)
	}
	explicit := config.Tier{Credentials: "file", Region: "set", Endpoint: "set"}
	if o := s3Options(explicit, environ); o.Key.ID != "" || o.KeyFile != "file" || o.Region != "set" || o.Endpoint != "set" {
		t.Errorf("of the settings: %+v", o)
	}
	for credentials, want := range map[string]bool{"": false, "./instance": false, "instance": true} {
		if o := s3Options(config.Tier{Credentials: credentials}, nil); o.Instance != want {
			t.Errorf("credentials %q: Instance is %v", credentials, o.Instance)
		}
	}
}
