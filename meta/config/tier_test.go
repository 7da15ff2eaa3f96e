package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestStoreURLs(t *testing.T) {
	good := func(url, bucket, prefix, dir string) {
		t.Helper()
		if got := mustBroker(t, map[string]string{TierURL: url}).Tier; !got.Enabled || got.Bucket != bucket ||
			got.Prefix != prefix || got.Dir != dir {
			t.Errorf("%s: %+v", url, got)
		}
	}
	good("s3://logs", "logs", "", "")
	good("s3://my.logs/a/b/", "my.logs", "a/b", "")
	good("file:///mnt/tier/", "", "", "/mnt/tier")
	for url, want := range map[string]string{
		"/mnt/tier":               "file:///PATH",
		"file://mnt/tier":         "three slashes",
		"gs://logs":               "s3://BUCKET/PREFIX",
		"https://127.0.0.1/logs":  TierEndpoint,
		"s3://127.0.0.1:9000/b":   TierEndpoint,
		"azure://logs":            "no S3 interface",
		"s3://":                   "3 to 63",
		"s3://logs/a/../b":        "empty part",
		"s3://id:SECRET/x@logs":   TierCredentials,
		"s3://logs?secret=SECRET": "s3://BUCKET/PREFIX",
	} {
		_, err := ParseBroker(Settings{TierURL: {Value: url}})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: %v, want %q and no secret", url, err, want)
		}
	}
}

func TestKeysInSettingsAreNotEchoed(t *testing.T) {
	for name, value := range map[string]string{TierCredentials: "id:SECRET", TierEndpoint: "http://id:SECRET@127.0.0.1"} {
		_, err := ParseBroker(Settings{TierURL: {Value: "s3://logs"}, name: {Value: value}})
		if got := fmt.Sprint(err); !strings.Contains(got, "into a file") || strings.Contains(got, "SECRET") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if b := mustBroker(t, map[string]string{TierURL: "S3://logs", TierCredentials: "/keys/a:b"}); len(b.Notices) > 0 {
		t.Errorf("notices: %v", b.Notices)
	}
}

func TestEncryptionAndAddressing(t *testing.T) {
	settings := map[string]string{TierURL: "s3://logs", tierEncryption: "sse-kms", tierKMSKeyID: "alias/logs", tierAddressing: "path"}
	got := mustBroker(t, settings).Tier
	if got.Encryption != "sse-kms" || got.KMSKeyID != "alias/logs" || got.Addressing != "path" {
		t.Errorf("%+v", got)
	}
	refused := func(name, value, want string) {
		t.Helper()
		if _, err := ParseBroker(Settings{TierURL: {Value: "s3://logs"}, name: {Value: value}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s=%s: %v, want %q", name, value, err, want)
		}
	}
	refused(tierKMSKeyID, "alias/logs", "needs millrace.tier.encryption=sse-kms")
	refused(tierEncryption, "AES256", "none, sse-s3, sse-kms")
	refused(tierAddressing, "dns", "auto, path, virtual")
	if b := mustBroker(t, map[string]string{TierURL: "file:///tier", tierEncryption: "sse-s3"}); len(b.Notices) != 1 {
		t.Errorf("a directory is not encrypted, and the notices are %v", b.Notices)
	}
}

func TestStoreWithoutURL(t *testing.T) {
	if mustBroker(t, nil).Tier.Enabled || !mustBroker(t, map[string]string{tierEnable: "true"}).Tier.Enabled {
		t.Error("a single broker has a store exactly if it is enabled")
	}
	settings := map[string]string{tierEnable: "true", bootstrapServers: "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"}
	if b := mustBroker(t, settings); b.Tier.Enabled || len(b.Notices) != 1 {
		t.Errorf("in a cluster: %+v, notices %v", b.Tier, b.Notices)
	}
	if _, err := ParseBroker(Settings{TierURL: {Value: "file:///tier"}, tierEnable: {Value: "false"}}); err == nil {
		t.Error("a URL was taken although the store is disabled")
	}
}
