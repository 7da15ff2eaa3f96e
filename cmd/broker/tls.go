package broker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/access/certs"
	"millrace/meta/config"
	"millrace/netio"
)

// certificatePoll is how often keystores and truststores are reloaded. Watching the files would miss a swapped symbolic link.
const certificatePoll = 5 * time.Second

// certificates holds the certificates of the TLS listeners and the goroutine that reloads them.
type certificates struct {
	listeners []config.Listener
	servers   map[string]*certs.Server // by listener
	failures  map[string]string        // the last error that was logged, by listener
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// openTLS loads the certificates of the TLS listeners and keeps reloading them until Close.
func (b *Broker) openTLS(network *netio.Options, listeners []config.Listener) error {
	c, settings := &b.certificates, b.node.Settings()
	c.listeners = slices.DeleteFunc(slices.Clone(listeners), func(l config.Listener) bool { return !l.UsesTLS() })
	if len(c.listeners) == 0 {
		hasKeystore := func(l config.Listener) bool {
			t := settings.TLS(l)
			return t.KeystoreLocation != "" || t.Key != ""
		}
		if slices.ContainsFunc(listeners, hasKeystore) {
			b.log.Warn("a keystore is set, but no listener uses TLS: add SSL://HOST:PORT or SASL_SSL://HOST:PORT to listeners")
		}
		return nil
	}
	c.servers, c.failures = map[string]*certs.Server{}, map[string]string{}
	for _, l := range c.listeners {
		server := new(certs.Server)
		c.servers[l.Name] = server
		wanted := settings.TLS(l)
		if err := b.loadCertificate(l, wanted); !server.Loaded() {
			// Only a running broker can correct its dynamic configs, so it falls back to the static keystore. The truststore
			// never falls back.
			static := config.NewResolver(b.config, nil, nil).TLS(l)
			if wanted != static {
				err = fmt.Errorf("%w; the listener has dynamic configs, which override the settings and change only while the broker runs: "+
					"put back the files that they name", err)
			}
			_ = b.loadCertificate(l, wanted.WithKeystoreOf(static))
			if !server.Loaded() {
				return fmt.Errorf("listener %s: %w", l.Name, err)
			}
		}
	}
	for i, l := range network.Listeners {
		if server := c.servers[l.Name]; server != nil {
			network.Listeners[i].TLS = server.Config()
		}
	}
	b.watchCertificates()
	return nil
}

func (b *Broker) watchCertificates() {
	c, changed := &b.certificates, make(chan struct{}, 1)
	b.node.OnSettings(func(*config.Resolver) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(context.Background())
	c.running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-time.After(certificatePoll):
			}
			for _, l := range c.listeners {
				if err := b.loadCertificate(l, b.node.Settings().TLS(l)); err == nil {
					delete(c.failures, l.Name)
				} else if c.failures[l.Name] != err.Error() {
					c.failures[l.Name] = err.Error()
					b.log.Error("TLS settings are unusable; the listener keeps what it has", "listener", l.Name, "err", err)
				}
			}
		}
	})
}

func (b *Broker) loadCertificate(l config.Listener, settings config.TLS) error {
	server := b.certificates.servers[l.Name]
	changed, err := server.Load(settings)
	if changed {
		b.log.Info("TLS certificate loaded", "listener", l.Name, "expires", server.Expires(), "client_auth", settings.ClientAuth)
		if l.AdvertisedHost != "" && !server.Covers(l.AdvertisedHost) {
			b.log.Warn("the TLS certificate lacks the advertised name, so clients that check names refuse it",
				"listener", l.Name, "name", l.AdvertisedHost)
		}
	}
	return err
}

func (c *certificates) close() {
	if c.cancel != nil {
		c.cancel()
	}
	c.running.Wait()
}
