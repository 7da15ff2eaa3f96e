package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/meta/config"
	"millrace/node/backup"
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

func TestMemberUsesALocalStoreOnlyIfItHasRecords(t *testing.T) {
	alone := parse(t, t.TempDir(), "remote.log.storage.system.enable", "true", "millrace.tier.upload.interval.ms", "50")
	member, err := alone.AsMember()
	if err != nil {
		t.Fatal(err)
	}

	for _, hasRecords := range []bool{false, true} {
		b, _ := start(t, alone)
		if hasRecords {
			uploadRecords(t, b)
		}
		stop(t, b)

		b.config = member
		b.objects = objectStore{}
		if err := b.openObjectStore(); err != nil {
			t.Fatal(err)
		}
		opened := b.objects.bucket != nil
		if opened {
			b.objects.close()
		}
		if opened != hasRecords || b.config.Tier.Enabled != hasRecords {
			t.Errorf("store has records: %v, is opened: %v, is enabled: %v", hasRecords, opened, b.config.Tier.Enabled)
		}
	}
}

func uploadRecords(t *testing.T, b *Broker) {
	t.Helper()
	c := client(t, b)
	defer c.Close()
	tiered := map[string]*string{config.RemoteStorage: new("true")}
	if _, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, tiered, "tiered"); err != nil {
		t.Fatal(err)
	}
	produce(t, b, "tiered", 0, 10)

	deadline := time.Now().Add(time.Minute)
	for !backup.HoldsRecords(b.machine.Image()) {
		if time.Now().After(deadline) {
			t.Fatal("no records were uploaded")
		}
		time.Sleep(10 * time.Millisecond)
	}
}
