package broker

import (
	"context"
	"net"
	"os"
	"strings"
	"time"
)

// hostName returns the machine's name, fully qualified if the resolver knows it: the short name of a pod or a cloud
// instance often resolves only on that machine.
func hostName() string {
	short, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, short)
	for _, address := range addresses {
		names, _ := net.DefaultResolver.LookupAddr(ctx, address)
		for _, name := range names {
			if strings.HasPrefix(name, short+".") {
				return strings.TrimSuffix(name, ".")
			}
		}
	}
	return short
}
