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
		Doc: "The addresses and networks of load balancers whose connections must begin with a PROXY protocol header, version 1 or 2. " +
			"The client address in the header is then used instead of the load balancer's. Other addresses connect without a header. " +
			"It applies to all Kafka and MQTT listeners; for a single one, set listener.name.NAME." + proxyAddresses + ". " +
			"The MQTT listeners are named mqtt, mqtts, ws and wss."}
}

func parseProxies(list []string) (networks []netip.Prefix, err error) {
	for _, text := range list {
		network, err := netip.ParsePrefix(text)
		if a, notOne := netip.ParseAddr(strings.Trim(text, "[]")); notOne == nil {
			network, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		if err != nil || network.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is neither an IP address nor a network like 10.0.0.0/24; host names are not accepted", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// Proxies returns the networks from which a Kafka or MQTT listener accepts the PROXY protocol, and the name of the setting that
// lists them (or that would, if none is set).
func (b *Broker) Proxies(listener string) (networks []netip.Prefix, setting string) {
	setting = "listener.name." + strings.ToLower(listener) + "." + proxyAddresses
	if _, own := b.settings[setting]; !own && b.settings[proxyAddresses].Value != "" {
		setting = proxyAddresses
	}
	networks, _ = parseProxies(slices.Collect(splitList(b.settings[setting].Value))) // checked by its definition
	return networks, setting
}
