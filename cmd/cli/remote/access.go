package remote

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/clientconfig"
	"millrace/meta/config"
	"millrace/netio"
	"millrace/node/datadir"
)

// ConfigVariable is the default of --client-config.
const ConfigVariable = "MILLRACE_CLIENT_CONFIG"

// AddLocal is like Add, but also offers --data-dir, which connects through a local broker's admin socket.
func (f *Flags) AddLocal(cmd *cobra.Command) {
	f.Add(cmd)
	cmd.Flags().StringVarP(&f.DataDir, "data-dir", "d", "",
		"data directory of a broker that runs on this host: act as a super user, without a password")
	cmd.MarkFlagsMutuallyExclusive("data-dir", "broker")
	cmd.MarkFlagsMutuallyExclusive("data-dir", "client-config")
}

// localAccess finds the admin socket of the broker that runs on dirs, in whichever of its data directories that is.
func localAccess(ctx context.Context, dirs []string) (c clientconfig.Config, failure error) {
	for _, dir := range datadir.Siblings(dirs...) {
		c.Socket = filepath.Join(dir, config.AdminSocketName)
		conn, err := c.Dial(ctx, "")
		if err == nil {
			return c, conn.Close()
		}
		if failure == nil {
			failure = err
		}
	}
	return c, fmt.Errorf("%w; --data-dir needs a broker that runs on this directory with logins or ACLs, "+
		"and must be run as the broker's user or root", failure)
}

// Access returns the connection settings, and leaves the addresses of the brokers in Brokers. Every command finds its cluster
// here: by --data-dir, or else by --client-config or ConfigVariable, whose bootstrap.servers count unless --broker is given.
func (f *Flags) Access(ctx context.Context) (c clientconfig.Config, err error) {
	if f.DataDir != "" {
		return localAccess(ctx, strings.Split(f.DataDir, ","))
	}
	for _, name := range []string{"client-config", "data-dir"} {
		if f.Given(name) && f.ConfigFile == "" {
			if err := base.RefuseEmpty(f.Cmd, name); err != nil {
				return c, err
			}
		}
	}

	f.Brokers = clientconfig.Addresses(f.Brokers...)
	f.ConfigFile = cmp.Or(f.ConfigFile, f.credential(ctx, ConfigVariable))
	if f.ConfigFile == "" {
		return c, nil
	}
	c, err = clientconfig.Load(f.ConfigFile, environOf(ctx))
	if err != nil {
		return c, base.Usagef("client config: %w", err)
	}
	if len(c.Brokers) > 0 && !f.Given("broker") && !f.KeepsBrokers {
		f.Brokers = c.Brokers
	}
	return c, nil
}

// NamesCluster reports whether a flag or the environment names a cluster, so that Access does not lead to the default address.
func (f *Flags) NamesCluster(ctx context.Context) bool {
	return f.Given("broker") || f.Given("client-config") || f.credential(ctx, ConfigVariable) != ""
}

// credential returns a variable of the command's environment, or "" if that is not meant for this cluster.
func (f *Flags) credential(ctx context.Context, variable string) string {
	for _, pair := range environOf(ctx) {
		if value, ok := strings.CutPrefix(pair, variable+"="); ok && value != "" && !f.Foreign {
			return value
		}
	}
	return ""
}

func environOf(ctx context.Context) []string {
	environ, _ := ctx.Value(base.EnvironKey{}).([]string)
	return environ
}

// Given reports whether the command line sets a flag.
func (f *Flags) Given(flag string) bool { return f.Cmd != nil && f.Cmd.Flags().Changed(flag) }

// SecurityHint returns advice for a failed TLS handshake or login, and "" for other errors.
func SecurityHint(err error) string {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "set ssl.truststore.location in the client config to the CA that issued the broker's certificate"
	case errors.As(err, new(x509.HostnameError)):
		return "use one of the certificate's names, or issue a certificate for this one"
	case errors.As(err, new(x509.CertificateInvalidError)):
		return "renew the broker's certificate, or correct the clock"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "check the credentials in the client config; `millrace user passwd NAME --data-dir DIR` on a broker's " +
			"host sets a new password"
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return "set sasl.mechanism to one of the broker's sasl.enabled.mechanisms"
	case errors.Is(err, kerr.IllegalSaslState):
		return "this listener does not use SASL: check security.protocol and the port"
	case netio.IsAlert(err, netio.AlertProtocolVersion):
		return "this listener is plaintext or has other TLS versions: check security.protocol and the port"
	case netio.IsAlert(err, netio.AlertBadCertificate, netio.AlertUnsupportedCertificate, netio.AlertCertificateRevoked,
		netio.AlertCertificateExpired, netio.AlertCertificateUnknown, netio.AlertUnknownCA, netio.AlertCertificateRequired):
		return "set ssl.keystore.location in the client config to a certificate that the broker trusts"
	case strings.Contains(err.Error(), "tls alert"): // franz-go has no type for this error.
		return "this listener uses TLS: add --client-config FILE with security.protocol=SSL or SASL_SSL"
	}
	return ""
}
