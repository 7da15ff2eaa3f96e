package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/settings"
	"millrace/internal/escape"
	"millrace/meta/config"
	"millrace/netio"
)

const healthTimeout = 5 * time.Second

func healthCommand(a *base.App) *cobra.Command {
	var flags settings.Flags
	cmd := &cobra.Command{
		Use:   "health [FILE]",
		Short: "Check whether the broker on this host is ready",
		Long: `Query /readyz of the broker that runs here with the given settings, and exit with 1 unless it is ready. This is the health
check of the container image, which has no shell. Without an admin endpoint, or with one that requires client certificates, the
first listener must accept a connection.`,
		Example: "  millrace health --config /etc/millrace/broker.properties\n  millrace health --container",
		Args:    configArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			loaded, err := loadSettings(a, flags)
			if err != nil {
				return base.Usagef("settings:%s", listed(err))
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), healthTimeout)
			defer cancel()
			if err := askReady(ctx, loaded, a.Err); err != nil {
				return fmt.Errorf("not ready: %w", err)
			}
			_, err = fmt.Fprintln(a.Out, "ready")
			return err
		},
	}
	cmd.Flags().StringVarP(&flags.ConfigFile, "config", "c", "", "properties file with the broker's settings")
	cmd.Flags().StringArrayVarP(&flags.Set, "set", "s", nil, "KEY=VALUE of a setting; repeatable")
	addImageFlags(cmd, &flags)
	return cmd
}

func addImageFlags(cmd *cobra.Command, flags *settings.Flags) {
	cmd.Flags().BoolVar(&flags.KafkaEnv, "kafka-env", false, "read KAFKA_* and KAFKA_CFG_* variables, as Kafka's container images do")
	cmd.Flags().BoolVar(&flags.Container, "container", false,
		"--kafka-env with the defaults of the container image: data in a volume, port 9092 on every address")
}

// askReady returns why the broker is not ready. The faults under which it keeps serving go to warnings.
func askReady(ctx context.Context, b *config.Broker, warnings io.Writer) error {
	if b.AdminListen == "" {
		return tryListener(ctx, b.Listeners[0])
	}
	response, err := getReady(ctx, b.AdminListen, b.AdminTLS)
	if err == nil && !b.AdminTLS && response.StatusCode == http.StatusBadRequest {
		// An HTTPS port answers so. Few users may read the settings of a secured broker, so they are often not given.
		response.Body.Close()
		response, err = getReady(ctx, b.AdminListen, true)
	}
	if netio.IsAlert(err, netio.AlertCertificateRequired) {
		fmt.Fprintln(warnings, "warning: the admin endpoint requires a client certificate, so only the first listener is tried")
		return tryListener(ctx, b.Listeners[0])
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 4096))
	if response.StatusCode == http.StatusOK {
		_, faults, _ := strings.Cut(string(reason), "\n")
		for fault := range strings.Lines(faults) {
			fmt.Fprintln(warnings, "warning:", escape.Line(strings.TrimSpace(fault)))
		}
		return nil
	}
	return errors.New(response.Status + ": " + strings.TrimSpace(string(reason)))
}

func getReady(ctx context.Context, address string, encrypted bool) (*http.Response, error) {
	scheme := "http://"
	if encrypted {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+address+"/readyz", nil)
	if err != nil {
		return nil, err
	}
	// Skip verification: the certificate is for the name that clients use, not this address, and nothing secret is sent.
	return (&http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}).RoundTrip(request)
}

func tryListener(ctx context.Context, l config.Listener) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
	if err != nil {
		return err
	}
	return conn.Close()
}
