package settings_test

import (
	"strings"
	"testing"

	"millrace/cmd/settings"
)

func TestJAASFileInKafkaOptsDrawsANotice(t *testing.T) {
	for options, notices := range map[string]int{"-Xmx1g -Djava.security.auth.login.config=/etc/kafka/jaas.conf": 1, "-Xmx1g": 0} {
		b, err := settings.Load(settings.Flags{}, []string{"KAFKA_OPTS=" + options})
		if err != nil {
			t.Fatal(err)
		}
		if len(b.Notices) != notices || notices > 0 && !strings.Contains(b.Notices[0].String(), "KAFKA_OPTS): ignored: JAAS files are not read") {
			t.Errorf("%s: %v", options, b.Notices)
		}
	}
}
