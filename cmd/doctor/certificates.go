package doctor

import (
	"os"
	"time"

	"millrace/access/certs"
	"millrace/meta/config"
)

const renewalPeriod = 30 * 24 * time.Hour

// certificate checks the keystore and truststore of a TLS listener by loading them as a starting broker would.
func certificate(l config.Listener, settings config.TLS) Finding {
	f := Finding{Check: "certificate of " + l.Name, Level: Warning}
	var server certs.Server
	if _, err := server.Load(settings); err != nil {
		f.Level, f.Found, f.Says = Serious, "unusable", err.Error()
		return f
	}
	f.Found = "valid until " + server.Expires().Format(time.DateOnly)
	switch info, err := os.Stat(settings.KeystoreLocation); {
	case l.AdvertisedHost != "" && !server.Covers(l.AdvertisedHost):
		f.Says = "it lacks the advertised name " + l.AdvertisedHost + ", so clients that verify host names refuse it"
		f.Repair = "correct advertised.listeners, or add the name: millrace secure --renew --host " + l.AdvertisedHost
	case time.Until(server.Expires()) < renewalPeriod:
		f.Says, f.Repair = "it expires within 30 days", "millrace secure --renew, or ask your certificate authority for a new one"
	case err == nil && info.Mode()&0o004 != 0:
		f.Says = "the keystore's mode lets every user read it"
		f.Repair = "make the broker's user its owner, and chmod o-r " + settings.KeystoreLocation
	default:
		f.Level = OK
	}
	return f
}
