package broker

import (
	"os"

	"millrace/cmd/clientconfig"
	"millrace/internal/logs"
	"millrace/mirror"
)

func (b *Broker) openMirror() {
	b.mirror = mirror.Open(mirror.Options{
		Node: b.node, Groups: b.kafka.Groups(), Pool: b.pool, Logger: logs.For(b.log, "kafka"), LoadAccess: loadSourceAccess,
	})
}

func loadSourceAccess(path string) (_ mirror.Access, err error) {
	var c clientconfig.Config
	if path != "" {
		c, err = clientconfig.Load(path, os.Environ())
	}
	return mirror.Access{Dial: c.Dial, SASL: c.SASL}, err
}
