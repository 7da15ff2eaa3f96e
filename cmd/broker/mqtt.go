package broker

import (
	"fmt"
	"strconv"

	"millrace/admin/metrics"
	"millrace/internal/logs"
	"millrace/meta/config"
	"millrace/mqtt"
	mqttmetrics "millrace/mqtt/metrics"
)

// serveMQTT opens the MQTT listeners. A cluster member without any may still coordinate the sessions.
func (b *Broker) serveMQTT() (err error) {
	o := mqtt.Options{
		Node: b.node, Partitions: b.partitions, Beside: b.net, Pool: b.pool, Logger: logs.For(b.log, "mqtt"), Version: b.program.Version,
	}
	for i, l := range b.config.MQTT.Listeners {
		listener := b.netListener(l.Name(), l.Host, l.Port)
		listener.Name += strconv.Itoa(i + 1)
		if l.UsesWebSocket() {
			listener.WebSocket = []string{"mqtt", "mqttv3.1"}
		}
		if l.UsesTLS() {
			listener.TLS = b.certificates.servers[l.Name()].Config()
		}
		switch {
		case config.IsLoopback(l.Host):
		case !b.config.MQTT.Login:
			b.log.Warn("serving MQTT beyond this host without authentication: whoever reaches the port can read and write every topic",
				"address", listener.Address)
		case b.config.MQTT.AllowAnonymous:
			b.log.Warn("millrace.mqtt.allow.anonymous gives whoever reaches the port the rights of User:ANONYMOUS",
				"address", listener.Address)
		case !l.UsesTLS():
			b.log.Warn("MQTT passwords from other hosts are not encrypted: use mqtts:// or wss://", "address", listener.Address)
		}
		o.Listeners = append(o.Listeners, listener)
	}
	b.mqtt, err = mqtt.Start(o)
	if err != nil {
		return fmt.Errorf("--mqtt (millrace.mqtt.listeners): %w", err)
	}
	for i, address := range b.mqtt.Addresses() {
		b.log.Info("serving MQTT", "url", b.config.MQTT.Listeners[i].Scheme+"://"+address)
	}
	return nil
}

func (b *Broker) mqttBudgets() []metrics.Budget {
	if len(b.config.MQTT.Listeners) == 0 && !b.node.Clustered() {
		return nil
	}
	row := func(name string, limit int64, figures *mqttmetrics.Budget) metrics.Budget {
		return metrics.Budget{Name: name, Limit: fixed(limit), Used: figures.Used.Load, Refusals: figures.Refusals.Load}
	}
	limits, figures := b.config.MQTT, b.mqtt.Budgets()
	return []metrics.Budget{
		row("mqtt_retained", limits.RetainedBytesMax, &figures.Retained),
		row("mqtt_keys", limits.RetainedBytesMax, &figures.Keys),
		row("mqtt_sessions", limits.SessionsBytesMax, &figures.Sessions),
		row("mqtt_queues", limits.MailboxesBytesMax, &figures.Queues),
	}
}

// MQTT returns the MQTT server, which may have no listeners.
func (b *Broker) MQTT() *mqtt.Server { return b.mqtt }
