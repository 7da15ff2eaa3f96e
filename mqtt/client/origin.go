package client

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"millrace/meta/config"
)

// A browser lets every page open a WebSocket to every address, and lends it the user's place in the network and client
// certificate. So a page of a foreign origin is admitted only with a password, which it must know itself.

var errForeignOrigin = errors.New("a web page of another origin may use MQTT only with a password, " +
	"unless " + config.MQTTAllowedOrigins + " lists it")

// OnUpgrade judges the request that opens a WebSocket. Where there are passwords, the refusal is left to login.
func (c *Conn) OnUpgrade(r *http.Request) error {
	l := c.hub.loop
	if !isForeign(r, &l.Config) {
		return nil
	}
	if l.Config.Login {
		c.foreign = true
		return nil
	}
	c.warnOfOrigin("origin", fmt.Sprintf("%.200s", r.Header.Get("Origin")))
	return errForeignOrigin
}

func (c *Conn) warnOfOrigin(attributes ...any) {
	c.hub.loop.Warn("MQTT client refused: "+errForeignOrigin.Error(), append(attributes, "remote", c.net.RemoteAddress())...)
}

// isForeign reports whether a browser makes a request for a page whose origin is neither listed nor the listener's own address.
func isForeign(r *http.Request, settings *config.MQTT) bool {
	origin := config.NormalOrigin(r.Header.Get("Origin"))
	listed := slices.Contains(settings.AllowedOrigins, origin) || slices.Contains(settings.AllowedOrigins, "*")
	if origin == "" || listed || !isBrowser(r) {
		return false
	}

	// An equal Host is no proof, since any site can point its own name at this listener (DNS rebinding).
	scheme, _, _ := strings.Cut(origin, "://")
	return origin != config.NormalOrigin(scheme+"://"+r.Host) ||
		!slices.ContainsFunc(settings.Listeners, func(l config.MQTTListener) bool { return config.IsOwnHost(r.Host, l.Host) })
}

// isBrowser looks for headers that browsers send and that no page can change. Either will do, as a proxy may replace the User-Agent.
// The Origin of other programs says nothing: they choose it freely, and behind a proxy it need not match the Host.
func isBrowser(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") || r.Header.Get("Accept-Language") != ""
}
