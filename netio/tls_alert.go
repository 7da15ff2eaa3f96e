package netio

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
)

// The TLS alerts (RFC 8446, section 6) for which there is advice.
const (
	AlertBadRecordMAC           tls.AlertError = 20
	AlertBadCertificate         tls.AlertError = 42
	AlertUnsupportedCertificate tls.AlertError = 43
	AlertCertificateRevoked     tls.AlertError = 44
	AlertCertificateExpired     tls.AlertError = 45
	AlertCertificateUnknown     tls.AlertError = 46
	AlertUnknownCA              tls.AlertError = 48
	AlertProtocolVersion        tls.AlertError = 70
	AlertCertificateRequired    tls.AlertError = 116
)

// IsAlert reports whether a connection of package tls has failed with one of the alerts. Outside QUIC their type is not exported,
// so this compares with the text that the same package gives each code.
func IsAlert(err error, alerts ...tls.AlertError) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && slices.ContainsFunc(alerts, func(a tls.AlertError) bool { return failed.Err.Error() == a.Error() })
}
