package admin

import (
	"net"
	"net/netip"
	"net/url"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// otherPage says where another node serves the page, which offers it once its own node stops answering.
type otherPage struct {
	NodeID int32  `json:"node_id"`
	Host   string `json:"host"`
	URL    string `json:"url"` // Empty if only the node's own host reaches it.
}

func (v *view) ownURL(struct{}) string { return v.AdminURL }

// otherPages needs no permission, since DescribeCluster tells every client the same.
func (v *view) otherPages(*parameters) (any, error) {
	urls, image := survey(v, queryURL, v.ownURL, struct{}{}), v.Image()
	pages := []otherPage{}
	for _, b := range image.Brokers() {
		if b.NodeID != v.ID && urls[b.NodeID] != "" {
			pages = append(pages, otherPage{b.NodeID, hostOf(b), pageURL(urls[b.NodeID], hostOf(b), hostOf(image.Broker(v.ID)))})
		}
	}
	return map[string][]otherPage{"rows": pages}, nil
}

func hostOf(b *cluster.Broker) string {
	if b == nil || len(b.Endpoints) == 0 {
		return ""
	}
	return b.Endpoints[0].Host
}

// pageURL returns the address for a browser of an endpoint that listens at listen, on a node that advertises host.
func pageURL(listen, host, ownHost string) string {
	u, err := url.Parse(listen)
	if err != nil {
		return ""
	}
	switch ip, _ := netip.ParseAddr(u.Hostname()); {
	case u.Hostname() == "" || ip.IsUnspecified():
	case config.IsLoopback(u.Hostname()) && !config.IsLoopback(host) && host != ownHost:
		return ""
	case u.Hostname() == "127.0.0.1" && host == "localhost": // A certificate is valid for the advertised name.
	default:
		return listen
	}
	u.Host = net.JoinHostPort(host, u.Port())
	return u.String()
}
