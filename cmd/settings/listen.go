package settings

import (
	"net"
	"slices"
	"strings"

	"millrace/meta/config"
)

const plaintextName = "PLAINTEXT"

// soleListener returns the name and port of the one listener for clients that the settings have. Of none or several, the
// name is PLAINTEXT.
func soleListener(settings config.Settings) (name, port string) {
	peers := strings.FieldsFunc(strings.ToUpper(settings["controller.listener.names"].Value+",PEER"), func(r rune) bool { return r == ',' || r == ' ' })
	var clients []string
	for listener := range strings.SplitSeq(settings["listeners"].Value, ",") {
		own, address, ok := strings.Cut(strings.TrimSpace(listener), "://")
		if own = strings.ToUpper(own); ok && !slices.Contains(peers, own) {
			clients = append(clients, own)
			_, port, _ = net.SplitHostPort(address)
		}
	}
	if len(clients) != 1 {
		return plaintextName, ""
	}
	return clients[0], port
}

// named makes a listener of each HOST:PORT that does not name one itself. Only a sole address gets the name.
func named(name, addresses string) string {
	parts := strings.Split(addresses, ",")
	if len(parts) > 1 {
		name = plaintextName
	}
	for i, part := range parts {
		if parts[i] = strings.TrimSpace(part); !strings.Contains(part, "://") {
			parts[i] = name + "://" + parts[i]
		}
	}
	return strings.Join(parts, ",")
}

// moveAdvertised lets the advertised port of a named listener follow --listen, if it was the port that the listener bound.
func moveAdvertised(settings config.Settings, listen string) {
	name, from := soleListener(settings)
	s, set := settings["advertised.listeners"]
	_, to, err := net.SplitHostPort(listen)
	if !set || err != nil || name == plaintextName {
		return
	}
	parts := strings.Split(s.Value, ",")
	for i, part := range parts {
		if rest, ok := strings.CutSuffix(strings.TrimSpace(part), ":"+from); ok && strings.HasPrefix(strings.ToUpper(rest), name+"://") {
			parts[i] = rest + ":" + to
			settings["advertised.listeners"] = config.Setting{Value: strings.Join(parts, ","), Origin: s.Origin + " and --listen"}
		}
	}
}
