package settings

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"millrace/meta/config"
)

const plaintextName = "PLAINTEXT"

// listener is a client listener as the settings describe it before validation.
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
			plaintext := !mapped && name == plaintextName || slices.Contains(protocols, name+":"+plaintextName)
			clients = append(clients, listener{name, port, plaintext})
		}
	}
	return clients
}

func isPlaintext(l listener) bool { return l.plaintext }

// soleListener returns the name and port of the only client listener. If there are none or several, it returns PLAINTEXT and no
// port.
func soleListener(settings config.Settings) (name, port string) {
	if clients := clientListeners(settings); len(clients) == 1 {
		return clients[0].name, clients[0].port
	}
	return plaintextName, ""
}

// checkListen refuses a --listen address without a listener name if it would replace several secured listeners with an
// unsecured one.
func checkListen(settings config.Settings, listen string) error {
	clients := clientListeners(settings)
	if listen == "" || strings.Contains(listen, "://") || len(clients) < 2 || slices.ContainsFunc(clients, isPlaintext) {
		return nil
	}
	return fmt.Errorf("--listen replaces %d secured listeners (%s): name each one to keep, as in --listen %s://%s, "+
		"or use PLAINTEXT:// to serve without security",
		len(clients), settings["listeners"].Origin, clients[0].name, listen)
}

// named prefixes each HOST:PORT that lacks a listener name with one: name if there is a single address, otherwise PLAINTEXT.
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

// moveAdvertised changes the advertised port of a named listener to the port of --listen, if the listener advertised the port
// that it bound. If --listen includes the listener's name, it replaces only the setting listeners, so moveAdvertised adds a
// remark instead.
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
				remark := "clients are still told port " + from + ": add --advertise, unless that port is forwarded"
				settings["--listen"] = config.Setting{Origin: s.Origin, Remark: remark}
				return
			}
			parts[i] = rest + ":" + to
			settings["advertised.listeners"] = config.Setting{Value: strings.Join(parts, ","), Origin: s.Origin + " and --listen"}
		}
	}
}
