package settings

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"millrace/meta/config"
)

const plaintextName = "PLAINTEXT"

// listener is one for clients, as the settings have it before they are checked.
type listener struct {
	name, port string
	plaintext  bool
}

func clientListeners(settings config.Settings) (clients []listener) {
	list := func(name string) []string {
		return strings.FieldsFunc(strings.ToUpper(settings[name].Value), func(r rune) bool { return r == ',' || r == ' ' })
	}
	peers, protocols := append(list("controller.listener.names"), "PEER"), list("listener.security.protocol.map")
	for _, text := range list("listeners") {
		if name, address, ok := strings.Cut(text, "://"); ok && !slices.Contains(peers, name) {
			_, port, _ := net.SplitHostPort(address)
			mapped := slices.ContainsFunc(protocols, func(pair string) bool { return strings.HasPrefix(pair, name+":") })
			clients = append(clients, listener{name, port, !mapped && name == plaintextName || slices.Contains(protocols, name+":"+plaintextName)})
		}
	}
	return clients
}

func isPlaintext(l listener) bool { return l.plaintext }

// soleListener returns the name and port of the one listener for clients. Of none or several, the name is PLAINTEXT.
func soleListener(settings config.Settings) (name, port string) {
	if clients := clientListeners(settings); len(clients) == 1 {
		return clients[0].name, clients[0].port
	}
	return plaintextName, ""
}

// checkListen refuses a bare address that would put one open listener in the place of several secured ones.
func checkListen(settings config.Settings, listen string) error {
	clients := clientListeners(settings)
	if listen == "" || strings.Contains(listen, "://") || len(clients) < 2 || slices.ContainsFunc(clients, isPlaintext) {
		return nil
	}
	return fmt.Errorf("--listen replaces %d secured listeners (%s): name each that is to stay, as in --listen %s://%s, or open the broker with PLAINTEXT://",
		len(clients), settings["listeners"].Origin, clients[0].name, listen)
}

// named makes a listener of each HOST:PORT that does not name one itself. Only a sole address gets the name.
func named(name, addresses string) string {
	parts := strings.Split(addresses, ",")
	if len(parts) > 1 {
		name = plaintextName
	}
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
		if !strings.Contains(part, "://") {
			parts[i] = name + "://" + parts[i]
		}
	}
	return strings.Join(parts, ",")
}

// moveAdvertised lets the advertised port of a named listener follow --listen, if it was the port that the listener bound.
// With the listener's name, the flag replaces nothing but listeners, so that draws a remark instead.
func moveAdvertised(settings config.Settings, listen string) {
	name, from := soleListener(settings)
	s, set := settings["advertised.listeners"]
	_, to, err := net.SplitHostPort(strings.TrimPrefix(strings.ToUpper(listen), name+"://"))
	if !set || err != nil || name == plaintextName || from == to {
		return
	}
	parts := strings.Split(s.Value, ",")
	for i, part := range parts {
		if rest, ok := strings.CutSuffix(strings.TrimSpace(part), ":"+from); ok && strings.HasPrefix(strings.ToUpper(rest), name+"://") {
			if strings.Contains(listen, "://") {
				settings["--listen"] = config.Setting{Origin: s.Origin, Remark: "clients are still told port " + from + ": add --advertise, unless that port is forwarded"}
				return
			}
			parts[i] = rest + ":" + to
			settings["advertised.listeners"] = config.Setting{Value: strings.Join(parts, ","), Origin: s.Origin + " and --listen"}
		}
	}
}
