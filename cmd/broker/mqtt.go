package broker

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"millrace/cmd/logs"
	"millrace/meta/config"
	"millrace/mqtt"
	"millrace/netio"
)

// serveMQTT opens the MQTT listeners. A cluster member without any still serves its partitions to those of other nodes.
func (b *Broker) serveMQTT() (err error) {
	if b.config.Access.Enabled && len(b.config.MQTT.Listeners) > 0 {
		return errors.New("MQTT clients do not log in, so they would bypass this broker's TLS, SASL and ACLs: remove --mqtt (millrace.mqtt.listeners)")
	}
	o := mqtt.Options{Node: b.node, Beside: b.net, Pool: b.pool, Logger: logs.For(b.log, "mqtt")}
	for i, l := range b.config.MQTT.Listeners {
		listener := netio.Listener{Name: fmt.Sprint(strings.ToUpper(l.Scheme), i+1), Address: net.JoinHostPort(l.Host, strconv.Itoa(l.Port))}
		if l.Scheme == "ws" {
			listener.WebSocket = "mqtt"
		}
		if !config.IsLoopback(l.Host) {
			b.log.Warn("serving MQTT beyond this host without authentication: whoever reaches the port can read and write every topic", "address", listener.Address)
		}
		o.Listeners = append(o.Listeners, listener)
	}
	if b.mqtt, err = mqtt.Start(o); err != nil {
		return fmt.Errorf("--mqtt (millrace.mqtt.listeners): %w", err)
	}
	for i, address := range b.mqtt.Addresses() {
		b.log.Info("serving MQTT", "url", b.config.MQTT.Listeners[i].Scheme+"://"+address)
	}
	return nil
}

// MQTT returns the MQTT server, which may have no listeners.
func (b *Broker) MQTT() *mqtt.Server { return b.mqtt }
