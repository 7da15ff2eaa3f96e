package cli

import "testing"

func TestHealthOfASecuredBrokerNeedsNoSettingsOfTLS(t *testing.T) {
	for clientAuth, want := range map[string]string{"none": "^ready\n$", "required": "^ready\nwarning: .*client certificate"} {
		t.Run(clientAuth, func(t *testing.T) {
			s := newSecured(t)
			health := "health --set millrace.admin.listen=" + s.host + ":21644 --set listeners=PLAINTEXT://" + s.host + ":21092"
			s.want(1, "not ready", "", health)
			s.serve("--set", "millrace.admin.listen=https://"+s.host+":21644", "--set", "ssl.truststore.location="+s.dir+"/ca.pem",
				"--set", "listener.name.https.ssl.client.auth="+clientAuth)
			s.want(0, want, "", health)
		})
	}
}
