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

// isForeign reports whether a browser makes a request for a page whose origin is neither listed nor the listener's own address. The Origin
// of other programs says nothing: they choose it freely, and behind a proxy it need not match the Host.
func isForeign(r *http.Request, settings *config.MQTT) bool {
	origin := config.NormalOrigin(r.Header.Get("Origin"))
	if origin == "" || slices.Contains(settings.AllowedOrigins, origin) || slices.Contains(settings.AllowedOrigins, "*") {
		return false
	}

	// Browsers send both headers, and no page can remove them. A proxy may replace the User-Agent.
	isBrowser := strings.HasPrefix(r.UserAgent(), "Mozilla/")
	scheme, _, _ := strings.Cut(origin, "://")
	if origin != config.NormalOrigin(scheme+"://"+r.Host) {
		return isBrowser || r.Header.Get("Accept-Language") != ""
	}

	// An equal Host is no proof, since any site can point its own name at this listener (DNS rebinding). Accept-Language does not count
	// here: programs that name the address which they dial may send it too.
	return isBrowser && !slices.ContainsFunc(settings.Listeners, func(l config.MQTTListener) bool { return config.IsOwnHost(r.Host, l.Host) })
}
