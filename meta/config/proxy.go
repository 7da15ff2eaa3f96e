package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const proxyAddresses = "millrace.proxy.addresses"

func proxyDefinition() *Definition {
	return &Definition{Name: proxyAddresses, Type: List, PerListener: true, Valid: "ADDRESS[/BITS],...",
		Check: func(v Parsed) error { _, err := parseProxies(v.List); return err },
		Doc:   "The addresses and networks of load balancers, whose connections must begin with a PROXY protocol header, version 1 or 2. The client's address in it then counts in place of theirs. Other addresses connect without a header. It holds for all Kafka and MQTT listeners, or as listener.name.NAME." + proxyAddresses + " for one; those of MQTT are named mqtt, mqtts, ws and wss."}
}

func parseProxies(list []string) (networks []netip.Prefix, err error) {
	for _, text := range list {
		network, err := netip.ParsePrefix(text)
		if a, notOne := netip.ParseAddr(strings.Trim(text, "[]")); notOne == nil {
			network, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		if err != nil || network.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is neither an IP address nor a network like 10.0.0.0/24; host names are not taken", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// Proxies returns the networks from which a Kafka or MQTT listener takes the PROXY protocol, and the setting that lists
// them or would do so.
func (b *Broker) Proxies(listener string) (networks []netip.Prefix, setting string) {
	setting = "listener.name." + strings.ToLower(listener) + "." + proxyAddresses
	if _, own := b.settings[setting]; !own && b.settings[proxyAddresses].Value != "" {
		setting = proxyAddresses
	}
	networks, _ = parseProxies(slices.Collect(splitList(b.settings[setting].Value))) // checked by its definition
	return networks, setting
}
